package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// readFiles reads the Compose files that were named or found, and names them by their absolute paths.
func (o Options) readFiles(paths []string) ([]types.ConfigFile, error) {
	files := make([]types.ConfigFile, len(paths))
	for i, path := range paths {
		var content []byte
		var err error
		switch {
		case (noRemotes{}).Accept(path):
			return nil, remoteError(path)
		case path == "-" && o.Stdin == nil:
			err = errors.New("this command does not read standard input")
		case path == "-":
			content, err = readEnough(o.Stdin)
		default:
			if path, err = filepath.Abs(path); err == nil {
				content, err = o.ReadFile(path)
			}
		}
		if err == nil {
			content, err = plainText(path, content)
		}
		if err == nil {
			err = checkSpaces(path, content)
		}
		if err != nil {
			return nil, fmt.Errorf("read the Compose file: %w", err)
		}
		files[i] = types.ConfigFile{Filename: path, Content: content}
	}
	return files, nil
}

// nameUnknownKeys rewords the library's error about a file that does not fit the schema, if that file has unknown keys:
// the library names one, and calls it "false schema". Its error has no type that could be matched.
func nameUnknownKeys(err error) error {
	match := invalidFile.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	if content, unread := os.ReadFile(match[1]); unread == nil {
		if unknown := findMisfits(content).unknown; len(unknown) > 0 {
			return fmt.Errorf("%s is not a valid Compose file:\n  %s", match[1], strings.Join(unknown, "\n  "))
		}
	}
	return errors.New(strings.Replace(err.Error(), " false schema", ": there is no such key", 1))
}

var invalidFile = regexp.MustCompile(`^validating (.+?): .*(false schema|additional properties .* not allowed)$`)

// plainText returns a file's text as UTF-8 without a byte order mark, with line feeds between its lines.
func plainText(path string, content []byte) ([]byte, error) {
	if err := checkSize(path, content); err != nil {
		return nil, err
	}
	fallback := encoding.Nop
	if len(content) > 1 && content[0] != 0 && content[1] == 0 { // UTF-16 without a mark
		fallback = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(fallback.NewDecoder()), content)
	if err == nil && !utf8.Valid(text) {
		logrus.Warnf("%s is not UTF-8, and is read as Windows-1252: save it as UTF-8", path)
		text, err = charmap.Windows1252.NewDecoder().Bytes(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: save it as UTF-8", path, err)
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	if !bytes.Contains(text, []byte("\n")) {
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text, nil
}

// wrongSpace finds what editors and web pages put where YAML needs a space.
var wrongSpace = regexp.MustCompile(`(?m)^ *[\t\x{A0}]+ *[^\s#]|[:-]\x{A0}`)

// checkSpaces names an invisible character in a text that is not YAML, because the parser's message would not.
func checkSpaces(path string, text []byte) error {
	at := wrongSpace.FindIndex(text)
	if at == nil {
		return nil
	}
	if err := yaml.Unmarshal(text, &yaml.Node{}); err != nil {
		line := 1 + bytes.Count(text[:at[0]], []byte("\n"))
		return fmt.Errorf("%s: %w; line %d has a tab or a no-break space: replace it with spaces", path, err, line)
	}
	return nil
}

// noRemotes is a loader.ResourceLoader that refuses the references which Docker Compose would download.
type noRemotes struct{}

func (noRemotes) Accept(path string) bool {
	return strings.Contains(path, "://") || strings.HasPrefix(path, "git@")
}

func (noRemotes) Load(_ context.Context, path string) (string, error) { return "", remoteError(path) }

func (noRemotes) Dir(path string) string { return path }

func remoteError(path string) error {
	return fmt.Errorf("%q is a remote Compose file, and only local ones are read: download it, and name the copy", path)
}
