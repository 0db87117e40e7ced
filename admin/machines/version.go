package machines

import (
	"regexp"
	"slices"
	"strconv"
)

// Newer reports whether version a of rookery is later than b, in the order of its packages:
// 0.2.0, 0.2.0+412.1a2b3c4, 0.2.0+413.5d6e7f8, 0.3.0. A version of another form is neither newer nor older than any.
func Newer(a, b string) bool {
	x, y := versionNumbers(a), versionNumbers(b)
	return x != nil && y != nil && slices.Compare(x, y) > 0
}

func versionNumbers(version string) (numbers []int) {
	match := regexp.MustCompile(`^v?(\d{1,9})\.(\d{1,9})\.(\d{1,9})(?:\+(\d{1,9})\.[\w.]+)?$`).FindStringSubmatch(version)
	if match == nil {
		return nil
	}
	for _, digits := range match[1:] {
		n, _ := strconv.Atoi(digits) // a release has no number of commits, which counts as 0
		numbers = append(numbers, n)
	}
	return numbers
}
