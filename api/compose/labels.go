package compose

import (
	"strings"

	"github.com/rundigitalplatform/rookery/api/carried"
)

const labelReferencePrefix = "secret:" + carried.LabelsSecret + "/"

// LabelReference returns the text that stands for a key of [carried.LabelsSecret]. version must change with the value, so that a
// new value recreates the container.
func LabelReference(key, version string) string { return labelReferencePrefix + key + "#" + version }

// LabelKey returns the key of a [LabelReference]. It reports false for any other value of a label.
func LabelKey(value string) (key string, ok bool) {
	rest, ok := strings.CutPrefix(value, labelReferencePrefix)
	key, _, _ = strings.Cut(rest, "#")
	return key, ok
}
