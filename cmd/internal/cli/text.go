package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
)

// maxText is far above any token, passphrase or configuration, and ends the reading of /dev/zero or of an archive.
const maxText = 16 << 20

// ReadText reads a text file of at most 16 MiB and returns it as [DecodeText] does. The path "-" is stdin, unless
// that is nil. Errors name the file, and that of a missing one is [io/fs.ErrNotExist].
func ReadText(path string, stdin io.Reader) (string, error) {
	in, name := stdin, "standard input"
	if path != "-" || stdin == nil {
		file, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer file.Close()
		in, name = file, path
	}
	data, err := io.ReadAll(io.LimitReader(in, maxText+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxText {
		return "", fmt.Errorf("%s is larger than %d MiB, where a small text file is expected", name, maxText>>20)
	}
	text, err := DecodeText(data)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", name, err)
	}
	return text, nil
}

// DecodeText turns text as editors and shells save it into UTF-8 with LF line ends. It drops a byte order mark,
// decodes UTF-16 of either byte order (without a mark, if the first two characters are Latin-1), and turns CRLF and
// CR into LF. All other bytes stay as they are, valid UTF-8 or not, and nothing is trimmed.
func DecodeText(data []byte) (string, error) {
	if order, ok := utf16Order(data); ok {
		if len(data)%2 != 0 {
			return "", errors.New("it begins as UTF-16 but ends in half a character: save it again as UTF-8")
		}
		var err error
		if data, err = unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(data); err != nil {
			return "", fmt.Errorf("decode UTF-16: %w", err)
		}
	}
	text := strings.TrimPrefix(string(data), "\ufeff")
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), nil
}

func utf16Order(data []byte) (_ unicode.Endianness, ok bool) {
	latinAt := func(i int) bool {
		return len(data) >= 4 && data[i] != 0 && data[i+2] != 0 && data[1-i] == 0 && data[3-i] == 0
	}
	if bytes.HasPrefix(data, []byte{0xfe, 0xff}) || latinAt(1) {
		return unicode.BigEndian, true
	}
	return unicode.LittleEndian, bytes.HasPrefix(data, []byte{0xff, 0xfe}) || latinAt(0)
}
