package fileops

import (
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// Listing is one page of a directory, in the order of the names' bytes.
type Listing struct {
	Items     []File `json:"items"`
	Truncated bool   `json:"truncated,omitempty"` // it has more
	// Next is the After of the next page. It is escaped for a URL's query, because JSON cannot hold every name.
	Next string `json:"next,omitempty"`
}

// maxItems bounds the memory of a listing.
const maxItems = 5000

func list(fd int, after string) ([]byte, error) {
	dir, err := reopen(fd, unix.O_DIRECTORY)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := firstNames(dir, after, maxItems+1)
	if err != nil {
		return nil, err
	}
	page := Listing{Items: []File{}}
	if len(names) > maxItems {
		names, page.Truncated, page.Next = names[:maxItems], true, url.QueryEscape(names[maxItems-1])
	}
	for _, name := range names {
		f, err := Describe(beneath.Self(fd), name)
		if errors.Is(err, unix.EXDEV) { // a mount point
			f.Kind = "special"
		} else if err != nil {
			return nil, err
		}
		if f.Name = name; f.Kind != "" {
			page.Items = append(page.Items, f)
		}
	}
	return json.Marshal(page)
}

// firstNames returns the n lowest names above after, sorted. It holds twice as many at most.
func firstNames(dir *os.File, after string, n int) (first []string, _ error) {
	for {
		more, err := dir.Readdirnames(n)
		if err == io.EOF {
			return first, nil
		} else if err != nil {
			return nil, err
		}
		more = slices.DeleteFunc(more, func(name string) bool { return name <= after || len(first) == n && name > first[n-1] })
		first = append(first, more...)
		slices.Sort(first)
		first = first[:min(n, len(first))]
	}
}
