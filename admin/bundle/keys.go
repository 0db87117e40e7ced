package bundle

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"aead.dev/minisign"
)

// Header is the beginning of a bundle, byte for byte: its list, and the signature of that, if any.
type Header struct {
	Info      []byte `json:"info"`
	Signature []byte `json:"signature,omitempty"`
}

// Digest tells one bundle from another. In format 2 it covers all parts.
func (h Header) Digest() string { return fmt.Sprintf("sha256:%x", sha256.Sum256(h.Info)) }

// Parse reads the list. It is an error if that names a key which has not signed it. [Info.Trusted] judges the key.
func (h Header) Parse() (info Info, err error) {
	if err := json.Unmarshal(h.Info, &info); err != nil {
		return Info{}, fmt.Errorf("the bundle is damaged: %w", err)
	}
	if info.Format > namedFormat {
		return Info{}, fmt.Errorf("the bundle was made by a newer program (%q): use that one", info.Version)
	}
	if info.Key != "" {
		key, err := ParsePublicKey(info.Key)
		if err != nil || !minisign.Verify(key.key, h.Info, h.Signature) {
			return Info{}, errors.New("the bundle was changed after it was signed: its signature does not match; get it again")
		}
	}
	if err := info.validate(); err != nil {
		return Info{}, fmt.Errorf("the bundle is damaged: %w", err)
	}
	return info, nil
}

// Signer is the ID of the key that has signed the bundle; empty if none has.
func (i Info) Signer() string {
	key, err := ParsePublicKey(i.Key)
	if err != nil {
		return ""
	}
	return key.ID()
}

// Trusted is an error unless one of the keys has signed the bundle. i is from [Header.Parse].
func (i Info) Trusted(keys []PublicKey) error {
	signer, err := ParsePublicKey(i.Key)
	if err == nil && slices.ContainsFunc(keys, signer.Equal) {
		return nil
	}
	var ids []string
	for _, key := range keys {
		ids = append(ids, key.ID())
	}
	trusts := "trusts no key"
	if len(ids) > 0 {
		trusts = "trusts only " + strings.Join(ids, ", ")
	}
	if err != nil {
		return fmt.Errorf("the bundle is not signed, and this site %s: pack it with --key", trusts)
	}
	return fmt.Errorf("the bundle is signed by the key %s, and this site %s. If that key is yours, "+
		"give its public half to `rookery bundle trust`", signer.ID(), trusts)
}

// PublicKey is one of minisign's.
type PublicKey struct{ key minisign.PublicKey }

// ParsePublicKey reads the content of a key's file, or its second line alone.
func ParsePublicKey(text string) (k PublicKey, err error) {
	if err := k.key.UnmarshalText([]byte(strings.TrimSpace(text))); err != nil {
		return k, errors.New("it is not a public key of minisign's; `rookery bundle keygen` writes one to NAME.pub")
	}
	return k, nil
}

// ID is the name that minisign shows. Whoever makes a key can choose it, so only [PublicKey.Equal] identifies one.
func (k PublicKey) ID() string { return fmt.Sprintf("%016X", k.key.ID()) }

// String is the key in one line, as `minisign -P` takes it.
func (k PublicKey) String() string { return k.key.String() }

// Equal reports whether both are the same key.
func (k PublicKey) Equal(other PublicKey) bool { return k.key.Equal(other.key) }

// PrivateKey signs bundles.
type PrivateKey struct{ key minisign.PrivateKey }

// GenerateKey returns the contents of minisign's two files. An empty passphrase leaves the private key unencrypted.
func GenerateKey(passphrase string) (private, public []byte, err error) {
	pub, key, err := minisign.GenerateKey(nil)
	if err != nil {
		return nil, nil, err
	}
	if passphrase == "" {
		private, err = key.MarshalText()
	} else {
		private, err = minisign.EncryptKey(passphrase, key)
	}
	public = fmt.Appendf(nil, "untrusted comment: minisign public key %s\n%s\n", PublicKey{pub}.ID(), pub)
	return append(private, '\n'), public, err
}

// ParsePrivateKey reads the content of a key's file. passphrase is called only if that is encrypted.
func ParsePrivateKey(text string, passphrase func() (string, error)) (*PrivateKey, error) {
	var k PrivateKey
	if !minisign.IsEncrypted([]byte(text)) {
		if err := k.key.UnmarshalText([]byte(text)); err != nil {
			return nil, errors.New("it is not a private key of minisign's; `rookery bundle keygen` writes one to NAME.key")
		}
		return &k, nil
	}
	words, err := passphrase()
	if err != nil {
		return nil, err
	}
	if k.key, err = minisign.DecryptKey(words, []byte(text)); err != nil {
		return nil, errors.New("the passphrase is wrong, or the key is damaged")
	}
	return &k, nil
}

// Public is the key that a site has to trust.
func (k *PrivateKey) Public() PublicKey { return PublicKey{k.key.Public().(minisign.PublicKey)} }

// sign makes a prehashed signature, which is the kind that minisign itself makes.
func (k *PrivateKey) sign(message []byte, comment string) ([]byte, error) {
	r := minisign.NewReader(bytes.NewReader(message))
	if _, err := io.Copy(io.Discard, r); err != nil {
		return nil, err
	}
	return r.SignWithComments(k.key, comment, "signature from key "+k.Public().ID()), nil
}
