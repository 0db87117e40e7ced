package sops

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"
	"filippo.io/age/armor"
)

const (
	metadataKey = "sops"
	valuePrefix = "ENC[AES256_GCM,"
)

// metadata is what SOPS adds to a file.
type metadata struct {
	keyGroup         `yaml:",inline"`
	KeyGroups        []keyGroup `yaml:"key_groups"`
	LastModified     string     `yaml:"lastmodified"`
	MAC              string     `yaml:"mac"`
	MACOnlyEncrypted bool       `yaml:"mac_only_encrypted"`
}

type keyGroup struct {
	Age []stanza `yaml:"age"`
}

// stanza is the file's data key, encrypted for one recipient.
type stanza struct {
	Recipient string `yaml:"recipient"`
	Enc       string `yaml:"enc"`
}

func (m metadata) dataKey(identities []age.Identity) ([]byte, error) {
	stanzas := m.Age
	if len(m.KeyGroups) > 1 {
		return nil, errors.New("its key is split among several key groups, which is not supported: encrypt it for one")
	} else if len(m.KeyGroups) == 1 {
		stanzas = m.KeyGroups[0].Age
	}
	var recipients []string
	for _, s := range stanzas {
		recipients = append(recipients, s.Recipient)
		key, err := age.Decrypt(armor.NewReader(strings.NewReader(s.Enc)), identities...)
		if err == nil {
			return io.ReadAll(key)
		}
	}
	return nil, fmt.Errorf("%w: it is encrypted for %s", ErrNoKey,
		cmp.Or(strings.Join(recipients, ", "), "PGP or a key service only, and needs an age recipient"))
}

// decrypter is given each value of one file, in their order.
type decrypter struct {
	metadata
	block   cipher.Block
	mac     hash.Hash
	secrets []string
}

func newDecrypter(m metadata, identities []age.Identity) (*decrypter, error) {
	key, err := m.dataKey(identities)
	if err != nil {
		return nil, err
	}
	d := &decrypter{metadata: m, mac: sha512.New()}
	if m.MACOnlyEncrypted { // so that the setting cannot be changed unnoticed
		start := sha256.Sum256([]byte("sops"))
		d.mac.Write(start[:])
	}
	d.block, err = aes.NewCipher(key)
	return d, err
}

// comment is the value of a comment in a list.
type comment struct{}

// value decrypts a scalar if it is encrypted, and adds it to the MAC. The path has the keys that lead to it.
func (d *decrypter) value(value any, path []string) (any, error) {
	text, _ := value.(string)
	if !strings.HasPrefix(text, valuePrefix) {
		if !d.MACOnlyEncrypted {
			d.mac.Write([]byte(canonical(value)))
		}
		return value, nil
	}
	value, err := d.open(text, strings.Join(path, ":")+":")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(path, "."), errChanged)
	}
	d.mac.Write([]byte(canonical(value)))
	d.secrets = append(d.secrets, canonical(value))
	return value, nil
}

// canonical is how a value enters the MAC.
func canonical(value any) string {
	switch value := value.(type) {
	case nil, comment:
		return ""
	case bool:
		if value {
			return "True"
		}
		return "False"
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	case time.Time:
		return value.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(value)
}

var envelope = regexp.MustCompile(`^ENC\[AES256_GCM,data:(.*),iv:(.+),tag:(.+),type:(\w+)\]`)

func (d *decrypter) open(text, additionalData string) (any, error) {
	fields := envelope.FindStringSubmatch(text)
	if fields == nil {
		return nil, errChanged
	}
	data, badData := base64.StdEncoding.DecodeString(fields[1])
	nonce, badNonce := base64.StdEncoding.DecodeString(fields[2])
	tag, badTag := base64.StdEncoding.DecodeString(fields[3])
	gcm, err := cipher.NewGCMWithNonceSize(d.block, len(nonce))
	if err := cmp.Or(badData, badNonce, badTag, err); err != nil {
		return nil, err
	}
	plain, err := gcm.Open(nil, nonce, append(data, tag...), []byte(additionalData))
	if err != nil {
		return nil, err
	}
	switch text := string(plain); fields[4] {
	case "str", "bytes":
		return text, nil
	case "int":
		return strconv.ParseInt(text, 10, 64)
	case "float":
		return strconv.ParseFloat(text, 64)
	case "bool":
		return strconv.ParseBool(text)
	case "time":
		return time.Parse(time.RFC3339Nano, text)
	case "comment":
		return comment{}, nil
	}
	return nil, errChanged
}

// verify compares the MAC of the values with the file's.
func (d *decrypter) verify() error {
	modified, err := time.Parse(time.RFC3339, d.LastModified)
	if err != nil {
		return errChanged
	}
	recorded, err := d.open(d.MAC, modified.Format(time.RFC3339))
	if err != nil || recorded != fmt.Sprintf("%X", d.mac.Sum(nil)) {
		return errChanged
	}
	return nil
}
