package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"filippo.io/age"
)

const (
	bom = "\ufeff"
	// publicLabel is how age-keygen prints a public key to the terminal.
	publicLabel = "Public key: "
	// maxKeyFile is how much of a key file is read: it may be a device without an end.
	maxKeyFile = 1 << 20
	// minFirstLine: a shorter first line of several is more likely the start of some format than a passphrase.
	minFirstLine = 8
)

// ReadKey reads a key from a file in UTF-8 or UTF-16: keys of age-keygen, of which the public part (age1…) is enough to
// make backups, or a passphrase in the first line that is no comment.
//
// A file with another kind of key gives a Key that [Key.CanEncrypt] refuses. Earlier versions took the first line of
// any file as the passphrase; every Key opens the backups that were made so with its file.
func ReadKey(path string) (*Key, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the key for backups: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxKeyFile))
	if err != nil {
		return nil, fmt.Errorf("read the key for backups: %w", err)
	}
	return ParseKey(data, path)
}

// ParseKey is [ReadKey] for the content of a file. Errors call it by path.
func ParseKey(data []byte, path string) (*Key, error) {
	lines, first := keyLines(decodeText(data)), firstLine(string(data))
	k := &Key{}
	if len(lines) == 0 {
		k.kind = "nothing but comments"
		k.refused = fmt.Errorf("%s has no key: write a passphrase into it, or what age-keygen prints; "+
			"a line that begins with # and a space is a comment", path)
		if strings.Trim(strings.ToValidUTF8(first, ""), bom+"\x00\r") == "" { // only a byte order mark, in any encoding
			return nil, k.refused
		}
		return k, k.addFormer(first) // behind a byte order mark, earlier versions did not see the #
	}
	if err := k.parse(lines); err != nil {
		k.recipients = nil
		k.refused = fmt.Errorf("%s cannot encrypt backups: %w; "+
			"use a file with one line, a passphrase or a key of age-keygen", path, err)
		if looksLikeAge(first) && len(k.openers) == 0 { // it never was a passphrase
			return nil, k.refused
		}
	}
	return k, k.addFormer(first)
}

// decodeText takes off a byte order mark, and reads UTF-16 if that says so.
func decodeText(data []byte) string {
	var order binary.ByteOrder
	switch {
	case len(data)%2 == 0 && bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case len(data)%2 == 0 && bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return strings.TrimPrefix(string(data), bom)
	}
	var units []uint16
	for unit := range slices.Chunk(data[2:], 2) {
		units = append(units, order.Uint16(unit))
	}
	return string(utf16.Decode(units))
}

// keyLines are the lines that are neither empty nor comments. Where there are none, a comment with a public key counts, and
// else the only line such as "#secret", which is a passphrase.
func keyLines(text string) (lines []string) {
	var comments []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") {
			comments = append(comments, line)
		} else if line != "" {
			lines = append(lines, line)
		}
	}
	if len(lines) > 0 {
		return lines
	}
	// "# text" is a comment, and may be a placeholder that everybody knows.
	passphrases := slices.DeleteFunc(slices.Clone(comments), func(line string) bool {
		rest := strings.TrimLeft(line, "#")
		return rest == "" || rest[0] == ' '
	})
	keys := slices.DeleteFunc(comments, func(line string) bool { return len(ageKeys(line)) == 0 })
	if len(keys) == 0 && len(passphrases) == 1 {
		return passphrases
	}
	return keys
}

// firstLine is what earlier versions took from a file; "": nothing.
func firstLine(text string) string {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			return line
		}
	}
	return ""
}

func looksLikeAge(line string) bool {
	return strings.HasPrefix(line, "age1") || strings.HasPrefix(line, "AGE-SECRET-KEY-1")
}

// ageKeys finds what is meant as a key of age, also in quotes, after a label, or cut short.
func ageKeys(text string) []string {
	return regexp.MustCompile(`(?im)\bAGE-(SECRET-KEY|PLUGIN)-[\w-]*|\bage1\w{20,}|(?-i:^age1\w*)`).FindAllString(text, -1)
}

// parse sets the kind, also if it returns why the key cannot encrypt.
func (k *Key) parse(lines []string) error {
	text := strings.Join(lines, "\n")
	if kind := foreignKind(lines); kind != "" {
		k.kind = kind
		return fmt.Errorf("it has %s", kind)
	}
	if keys := ageKeys(text); len(keys) > 0 {
		return k.parseAge(keys)
	}
	if k.passphrase, k.kind = true, "a passphrase"; len(lines) > 1 {
		k.kind = "a passphrase (the first line of the key file)"
	}
	r, err1 := age.NewScryptRecipient(lines[0])
	id, err2 := age.NewScryptIdentity(lines[0])
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	r.SetWorkFactor(work)
	id.SetMaxWorkFactor(maxWork)
	k.recipients, k.openers, k.secret = []age.Recipient{r}, []opener{{id, k.kind}}, true
	return nil
}

// foreignKind names what is neither a passphrase nor a key of age; "": it may be one of these.
func foreignKind(lines []string) string {
	text := strings.Join(lines, "\n")
	for _, format := range [][2]string{
		{`BEGIN (OPENSSH|SSH2)|^PuTTY-User-Key-File|(^|\s)(sk-)?(ssh|ecdsa)-\S+ AAAA`, "an SSH key"},
		{`BEGIN AGE ENCRYPTED FILE|^` + ageMagic, "a file that age has encrypted"},
		{`-----BEGIN `, "a PEM or PGP key"},
		{`^(apiVersion:|kind:|[{\[]|---)[^\n]*\n`, "YAML or JSON"},
	} {
		if regexp.MustCompile(format[0]).MatchString(text) {
			return format[1]
		}
	}
	switch control := func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) }; {
	case len(lines) == 1:
		return ""
	case !utf8.ValidString(text) && strings.ContainsFunc(text, control), strings.Contains(text, "\x00"):
		return "binary data, of which only the bytes before the first line break would count"
	case strings.HasSuffix(lines[0], ":") && len(ageKeys(text)) == 0:
		return "several lines, of which the first is a title that would be taken for the passphrase"
	case len(lines[0]) < minFirstLine && len(ageKeys(text)) == 0:
		return "several lines, of which the first is too short for a passphrase"
	}
	return ""
}

func (k *Key) parseAge(keys []string) error {
	k.kind = "an age key that is damaged or needs a plugin"
	for _, text := range keys {
		if err := k.addAge(text); err != nil {
			return fmt.Errorf("it has %s", k.kind) // age's own error may quote the key
		}
	}
	var names []string
	for _, r := range k.recipients {
		names = append(names, fmt.Sprintf("%.62s", r)) // all of a classic key; a post-quantum one has 2,000 letters
	}
	if k.kind = "the age public key "; k.secret {
		k.kind = "the age secret key of "
	}
	k.kind += strings.Join(names, " and ")
	_, err := age.Encrypt(io.Discard, k.recipients...) // not all kinds go together
	return err
}

func (k *Key) addAge(text string) error {
	if strings.HasPrefix(text, "age1") {
		//lint:ignore SA1019 The keys that users have must keep working.
		all, err := age.ParseRecipients(strings.NewReader(text))
		for _, r := range all {
			k.addPublic(r)
		}
		return err
	}
	all, err := age.ParseIdentities(strings.NewReader(strings.ToUpper(text)))
	for _, id := range all {
		switch id := id.(type) {
		case *age.X25519Identity:
			k.addSecret(id, id.Recipient())
		case *age.HybridIdentity:
			k.addSecret(id, id.Recipient())
		}
	}
	return err
}

// addFormer has the key open backups of which earlier versions made a line of the key file the passphrase: the first
// line of this file, or a line of the file with the public part of this key.
func (k *Key) addFormer(first string) error {
	former := []string{first}
	for _, o := range k.openers {
		if id, ok := o.Identity.(*age.X25519Identity); ok {
			public := id.Recipient().String()
			former = append(former, publicLabel+public, bom+public, bom+publicLabel+public, bom+id.String())
		}
	}
	for _, line := range former {
		if line == "" || looksLikeAge(line) {
			continue
		}
		id, err := age.NewScryptIdentity(line)
		if err != nil {
			return err
		}
		id.SetMaxWorkFactor(maxWork)
		kind := "a line of the key file as its passphrase, as earlier versions took it. " +
			"That line may be public or easy to guess: make a new backup, and treat this one as not encrypted"
		if k.passphrase {
			kind = k.kind
		}
		k.openers = append(k.openers, opener{id, kind})
	}
	return nil
}
