package fetch

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/go-git/go-git/v5/plumbing"
	"golang.org/x/crypto/ssh"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// key is a trusted public key. One of the fields beside name is set.
type key struct {
	name    string
	ssh     ssh.PublicKey
	openPGP *openpgp.Entity
	cosign  crypto.PublicKey
}

type keyring []key

// ParseKey checks a public key, and describes it by its type and fingerprint. For Git it is an SSH key (lines of a .pub
// or allowed_signers file) or an armored OpenPGP key; for OCI artifacts it is cosign's PEM. The error never quotes it.
func ParseKey(text string) (description string, err error) {
	keys, err := parseKey(strings.TrimSpace(text))
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
	}
	return strings.Join(names, ", "), err
}

func parseKeys(texts []string) (all keyring, err error) {
	for i, text := range texts {
		keys, err := parseKey(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("%w: key %d of the source: %w", ErrSignature, i+1, err)
		}
		all = append(all, keys...)
	}
	return all, nil
}

func parseKey(text string) (keys keyring, err error) {
	switch {
	case strings.Contains(text, "PRIVATE KEY"):
		return nil, errors.New("this is a private key: give the public one")
	case strings.Count(text, "-----BEGIN ") > 1:
		return nil, errors.New("these are several blocks of keys: give each by itself")
	case strings.Contains(text, "-----BEGIN PGP"):
		keys, err = parseOpenPGP(text)
	case strings.Contains(text, "-----BEGIN "):
		keys, err = parseCosign(text)
	default:
		keys, err = parseSSH(text)
	}
	if err != nil || len(keys) == 0 {
		return nil, errors.Join(errors.New("this is not a public key of SSH, OpenPGP (armored) or cosign"), err)
	}
	return keys, nil
}

func parseSSH(text string) (keys keyring, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		// The first field of allowed_signers passes as options. Further ones restrict the key, and fail here.
		public, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if err != nil {
			return nil, err
		}
		keys = append(keys, key{name: describeSSH(public), ssh: public})
	}
	return keys, nil
}

func parseOpenPGP(text string) (keys keyring, err error) {
	entities, err := openpgp.ReadArmoredKeyRing(strings.NewReader(text))
	for _, e := range entities {
		name := fmt.Sprintf("OpenPGP %X", e.PrimaryKey.Fingerprint)
		if identity := e.PrimaryIdentity(); identity != nil {
			name += " " + printable.Short(identity.Name, 80)
		}
		keys = append(keys, key{name: name, openPGP: e})
	}
	return keys, err
}

func parseCosign(text string) (keyring, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil || block.Type != "PUBLIC KEY" {
		return nil, nil
	}
	public, err := x509.ParsePKIXPublicKey(block.Bytes)
	switch sum := sha256.Sum256(block.Bytes); public.(type) {
	case *ecdsa.PublicKey, *rsa.PublicKey, ed25519.PublicKey:
		return keyring{{name: fmt.Sprintf("cosign sha256:%x", sum[:8]), cosign: public}}, nil
	}
	return nil, err
}

// verifyObject describes the key that has signed a commit or tag. encode gives the object without the signature.
func (keys keyring) verifyObject(signature string, encode func(plumbing.EncodedObject) error) (signer string, err error) {
	var object plumbing.MemoryObject
	if err := encode(&object); err != nil {
		return "", fmt.Errorf("not verified: %w: %w", errObject, err)
	}
	payload, err := object.Reader()
	if err != nil {
		return "", err
	}
	switch {
	case signature == "":
		err = errors.New("it has no signature: sign it with `git commit -S` or `git tag -s`")
	case strings.HasPrefix(signature, "-----BEGIN SSH SIGNATURE"):
		signer, err = keys.verifySSH(payload, signature)
	case strings.HasPrefix(signature, "-----BEGIN PGP SIGNATURE"):
		signer, err = keys.verifyOpenPGP(payload, signature)
	default:
		err = errors.New("its signature is of an unsupported kind: sign it with an SSH or OpenPGP key")
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrSignature, err)
	}
	return signer, nil
}

const foreignKey = "sign it with a key of the source, or add that key"

func (keys keyring) verifyOpenPGP(payload io.Reader, signature string) (string, error) {
	var entities openpgp.EntityList
	for _, k := range keys {
		if k.openPGP != nil {
			entities = append(entities, k.openPGP)
		}
	}
	by, err := openpgp.CheckArmoredDetachedSignature(entities, payload, strings.NewReader(signature), nil)
	switch {
	case errors.Is(err, pgperrors.ErrUnknownIssuer):
		return "", errors.New("another OpenPGP key has signed it: " + foreignKey)
	case err != nil:
		return "", fmt.Errorf("its signature is not valid (%w): check the key's dates and this machine's clock", err)
	}
	return keys[slices.IndexFunc(keys, func(k key) bool { return k.openPGP == by })].name, nil
}

// verifySSH follows PROTOCOL.sshsig of OpenSSH.
func (keys keyring) verifySSH(payload io.Reader, armored string) (string, error) {
	const magic, namespace = "SSHSIG", "git"
	invalid := errors.New("its signature is not valid: sign it again")
	var blob struct {
		Magic                     [len(magic)]byte
		Version                   uint32
		Key                       []byte
		Namespace, Reserved, Hash string
		Signature                 []byte
	}
	var signature ssh.Signature
	block, _ := pem.Decode([]byte(armored))
	if block == nil || ssh.Unmarshal(block.Bytes, &blob) != nil || ssh.Unmarshal(blob.Signature, &signature) != nil ||
		string(blob.Magic[:]) != magic || blob.Version != 1 || signature.Format == ssh.KeyAlgoRSA { // that is SHA-1
		return "", invalid
	}
	by, err := ssh.ParsePublicKey(blob.Key)
	if err != nil {
		return "", invalid
	}
	if !slices.ContainsFunc(keys, func(k key) bool { return k.ssh != nil && bytes.Equal(k.ssh.Marshal(), by.Marshal()) }) {
		return "", fmt.Errorf("the key %s has signed it: %s", describeSSH(by), foreignKey)
	}
	sum, name := sha512.New(), "sha512"
	if blob.Hash == "sha256" {
		sum, name = sha256.New(), blob.Hash
	}
	if _, err := io.Copy(sum, payload); err != nil {
		return "", err
	}
	signed := ssh.Marshal(struct{ Namespace, Reserved, Hash, Sum string }{namespace, "", name, string(sum.Sum(nil))})
	if by.Verify(append([]byte(magic), signed...), &signature) != nil {
		return "", invalid
	}
	return describeSSH(by), nil
}
