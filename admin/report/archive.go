package report

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

const contents = `status.txt, status.json   what is wrong now
problems.json             the problems of the last weeks
usage.json                a day of processor, memory and disk use
crashes.json, crashes/    containers that crashed, and their last lines
volumes.json              where volumes and their copies are
events.txt                events, oldest first
objects/                  all objects, a file for each kind
peers/NAME/               the daemon's log, its settings and versions
logs/NAMESPACE/POD/       the recent lines of each container

Left out: the data of Secrets and ConfigMaps, literal values of environment
variables, Helm releases, last-applied-configuration, and the credentials of
the configuration and of URLs. Values of Secrets in other text are [hidden].
A secret that is in no Secret may still be in a log: look before you pass this on.
`

// Missing says what is not in the report and why, a line for each.
func (r *Report) Missing() (lines []string) {
	for _, line := range slices.Sorted(slices.Values(r.missing)) {
		lines = append(lines, r.cfg.Line(r.redactor.Text(line)))
	}
	return lines
}

func (r *Report) index() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "Report of a Rookery site\nMade %s by rookery %s, from the peer %s.\n\n%s\n",
		r.made.Format(time.RFC3339), r.cfg.Version, r.cfg.Line(r.status.Peer), contents)
	if missing := r.Missing(); len(missing) == 0 {
		b.WriteString("Nothing is missing.\n")
	} else {
		fmt.Fprintf(&b, "Missing:\n  %s\n", strings.Join(missing, "\n  "))
	}
	return b.Bytes()
}

// directory is the one in the archive.
func (r *Report) directory() string { return "rookery-report-" + r.made.Format("20060102-150405") }

// Write writes the report as a tar.gz, the index first.
func (r *Report) Write(to io.Writer) error {
	zipped := gzip.NewWriter(to)
	archive := tar.NewWriter(zipped)
	add := func(name string, data []byte) error {
		err := archive.WriteHeader(&tar.Header{Name: r.directory() + "/" + name, Mode: 0o600, Size: int64(len(data)), ModTime: r.made.Truncate(time.Second)})
		if err == nil {
			_, err = archive.Write(data)
		}
		return err
	}
	if err := add("index.txt", r.index()); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		if err := add(name, r.files[name]); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), zipped.Close())
}

// JSON encodes v, with a newline. Beside what encoding/json escapes, so are all other characters that a terminal obeys.
func JSON(v any, indent string) ([]byte, error) {
	var plain bytes.Buffer
	encoder := json.NewEncoder(&plain)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", indent)
	if err := encoder.Encode(v); err != nil {
		return nil, err
	}
	return []byte(printable.Text(plain.String())), nil
}
