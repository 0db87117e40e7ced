package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	yamlv3 "go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/internal/yamllimit"
)

// checkManifests has c and every command below it look at the manifests of -f first. One of which kubectl would drop
// a part in silence is refused before anything is sent. URLs and -k are left to kubectl.
func checkManifests(c *cobra.Command, warnings io.Writer) {
	for _, sub := range c.Commands() {
		checkManifests(sub, warnings)
	}
	files, run := c.Flags().Lookup("filename"), c.Run
	if files == nil || run == nil {
		return
	}
	names, ok := files.Value.(pflag.SliceValue)
	if !ok {
		return
	}
	c.Run = func(c *cobra.Command, args []string) {
		if c.Flags().Changed("raw") { // the file is the body of a request, and no manifest
			run(c, args)
			return
		}
		recursive, _ := c.Flags().GetBool("recursive") // there is no such flag: it is not
		m := manifests{recursive: recursive, duplicates: slices.Contains([]string{"apply", "create", "replace"}, c.Name())}
		defer m.close()
		sources := slices.Clone(names.GetSlice())
		for i := range sources {
			var err error
			sources[i], err = m.inspect(sources[i])
			util.CheckErr(err)
		}
		util.CheckErr(names.Replace(sources))
		for _, warning := range m.warnings {
			fmt.Fprintln(warnings, "Warning:", warning)
		}
		run(c, args)
	}
}

// manifests inspects those of one command.
type manifests struct {
	recursive  bool
	duplicates bool // warn of keys that are there twice

	warnings []string
	pipes    []*os.File // which kubectl opens by their paths
}

func (m *manifests) close() {
	for _, pipe := range m.pipes {
		pipe.Close()
	}
}

// inspect looks at a value of -f, and returns what kubectl is to read in its place. A pipe can be read only once, so
// kubectl gets a new one. What cannot be opened is left for kubectl to tell.
func (m *manifests) inspect(name string) (string, error) {
	if name == "-" {
		again, err := m.stream("standard input", os.Stdin)
		if err == nil {
			os.Stdin = again
		}
		return name, err
	}
	info, err := os.Stat(name)
	if err != nil {
		matches, _ := filepath.Glob(name) // a URL or a bad pattern has none
		for _, match := range matches {
			if err := m.walk(match); err != nil {
				return "", err
			}
		}
		return name, nil
	}
	if info.IsDir() || info.Mode().IsRegular() {
		return name, m.walk(name)
	}
	pipe, err := os.Open(name)
	if err != nil {
		return name, nil
	}
	defer pipe.Close()
	again, err := m.stream(name, pipe)
	if err != nil {
		return "", err
	}
	m.pipes = append(m.pipes, again)
	return pathOf(again), nil
}

// walk looks at a file, or at those of a directory that kubectl reads.
func (m *manifests) walk(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return fs.SkipAll
		case entry.IsDir() && path != root && !m.recursive:
			return fs.SkipDir
		case path != root && !slices.Contains(resource.FileExtensions, filepath.Ext(path)):
			return nil
		}
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			return nil
		}
		file, err := os.Open(path)
		if err != nil {
			return nil
		}
		defer file.Close()
		text, err := decoded(path, file)
		if err != nil {
			return err
		}
		return m.judge(path, text)
	})
}

// stream looks at what a pipe brings, and returns another that has the same with LF line ends.
func (m *manifests) stream(name string, in io.Reader) (*os.File, error) {
	text, err := decoded(name, in)
	if err != nil {
		return nil, err
	}
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)))
	text = bytes.ReplaceAll(text, []byte("\n\ufeff"), []byte("\n")) // of files that were joined
	if err := m.judge(name, text); err != nil {
		return nil, err
	}
	return pipeOf(text)
}

// decoded reads a manifest as kubectl does: as UTF-8, unless a byte order mark says UTF-16.
func decoded(name string, in io.Reader) ([]byte, error) {
	text, err := io.ReadAll(transform.NewReader(in, unicode.BOMOverride(unicode.UTF8.NewDecoder())))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return text, nil
}

func pipeOf(text []byte) (*os.File, error) {
	out, in, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("pass the manifest on: %w", err)
	}
	go func() {
		_, _ = in.Write(text) // an error: nobody reads any more
		in.Close()
	}()
	return out, nil
}

func pathOf(pipe *os.File) string { return fmt.Sprintf("/dev/fd/%d", pipe.Fd()) }

func (m *manifests) judge(name string, text []byte) error {
	const piped = "or give it to -f - on standard input, where that is corrected"
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return fmt.Errorf("%s has zero bytes, so it is not text, or UTF-16 without a byte order mark: save it as UTF-8", name)
	case bytes.Contains(text, []byte("\n\ufeff---")):
		return fmt.Errorf("%s has a byte order mark before a `---`, "+
			"probably from concatenating files: remove it, %s", name, piped)
	case separatorAtCR.Match(text) && !readWhole(text):
		return fmt.Errorf("%s has CR line ends, with which not all of its objects are read: save it with LF line ends, %s",
			name, piped)
	case composeKey.Match(text) && !manifestKey.Match(text):
		return fmt.Errorf("%s is a Compose file, and no manifest: run it with `rookery compose -f FILE up -d`; "+
			"`rookery compose -f FILE convert` prints it as manifests", name)
	case !readWhole(text):
		return fmt.Errorf("%s has YAML documents of which only the first would be read: "+
			"put a line with nothing but `---` between them", name)
	}
	if _, _, err := yamllimit.Parse(text, yamllimit.ManifestDepth); errors.Is(err, yamllimit.ErrExceeded) {
		return fmt.Errorf("%s: %w", name, err)
	}
	if m.duplicates {
		m.warnings = append(m.warnings, duplicates(name, text)...)
	}
	return nil
}

var (
	separatorAtCR = regexp.MustCompile(`\r---|---\r[^\n]`)
	composeKey    = regexp.MustCompile(`(?m)^["']?(services|include)["']?[ \t]*:`)
	manifestKey   = regexp.MustCompile(`(?m)^["']?(kind|apiVersion)["']?[ \t]*:`)
	// marker is what ends a YAML document, after any of YAML's line breaks.
	marker = regexp.MustCompile(`[\n\r\x{85}\x{2028}\x{2029}](---|\.\.\.)`)
)

// readWhole tells whether kubectl reads every YAML document of a text. It splits the text at lines of `---` that end
// in LF, and parses the first document of each piece, whatever follows that.
func readWhole(text []byte) bool {
	pieces := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(text)))
	for {
		piece, err := pieces.Read()
		if err != nil {
			return errors.Is(err, io.EOF) || !separatorAtCR.Match(text) // kubectl tells other errors well
		}
		if marker.Match(piece) && hasSecondDocument(piece) {
			return false
		}
	}
}

func hasSecondDocument(text []byte) bool {
	documents := yamlv3.NewDecoder(bytes.NewReader(text))
	for first := true; ; first = false {
		var document yamlv3.Node
		if err := documents.Decode(&document); err != nil {
			return !first && !errors.Is(err, io.EOF) // kubectl tells what is wrong with the first
		}
		if !first && document.Content[0].ShortTag() != "!!null" {
			return true
		}
	}
}
