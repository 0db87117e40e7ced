package keyring

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	config "k8s.io/apiserver/pkg/apis/apiserver/v1"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/apiserver/pkg/storage/value/encrypt/secretbox"
	"sigs.k8s.io/yaml"
)

// Key encrypts Secrets: XSalsa20 and Poly1305, which is quick without hardware for AES, too, and whose nonces may be random.
type Key struct {
	Name   string // see nameOf
	secret [32]byte
}

// nameOf is made from the secret, so that a damaged key is found before anything is written with it.
func nameOf(secret [32]byte) string {
	sum := sha256.Sum256(secret[:])
	return "k" + hex.EncodeToString(sum[:5])
}

// LogValue keeps the secret out of logs.
func (k Key) LogValue() slog.Value { return slog.StringValue(k.Name) }

func newKey() (k Key, err error) {
	if _, err := rand.Read(k.secret[:]); err != nil {
		return k, fmt.Errorf("make a key: %w", err)
	}
	k.Name = nameOf(k.secret)
	return k, nil
}

// Encode makes a file of keys: an EncryptionConfiguration, as kube-apiserver has it.
func Encode(keys []Key) ([]byte, error) {
	box := &config.SecretboxConfiguration{Keys: []config.Key{}}
	for _, k := range keys {
		box.Keys = append(box.Keys, config.Key{Name: k.Name, Secret: base64.StdEncoding.EncodeToString(k.secret[:])})
	}
	return yaml.Marshal(config.EncryptionConfiguration{
		TypeMeta: metav1.TypeMeta{APIVersion: config.SchemeGroupVersion.String(), Kind: "EncryptionConfiguration"},
		Resources: []config.ResourceConfiguration{{
			Resources: []string{"secrets"},
			Providers: []config.ProviderConfiguration{{Secretbox: box}, {Identity: &config.IdentityConfiguration{}}},
		}},
	})
}

// Decode reads what [Encode] has made.
func Decode(data []byte) (keys []Key, err error) {
	var c config.EncryptionConfiguration
	if err := yaml.UnmarshalStrict(data, &c); err != nil {
		return nil, fmt.Errorf("this is no EncryptionConfiguration: %w", err)
	}
	if c.Kind != "EncryptionConfiguration" {
		return nil, errors.New("this is no EncryptionConfiguration")
	}
	for _, r := range c.Resources {
		for _, p := range r.Providers {
			if p.Secretbox == nil {
				continue
			}
			for _, k := range p.Secretbox.Keys {
				secret, err := base64.StdEncoding.DecodeString(k.Secret)
				if err != nil || len(secret) != 32 || k.Name != nameOf([32]byte(secret)) {
					return nil, fmt.Errorf("the key %q is damaged", k.Name)
				}
				keys = append(keys, Key{k.Name, [32]byte(secret)})
			}
		}
	}
	return keys, nil
}

const (
	// encrypted begins everything that Kubernetes encrypts.
	encrypted = "k8s:enc:"
	box       = encrypted + "secretbox:v1:"
)

// prefix begins what is encrypted with a key.
func prefix(name string) []byte { return []byte(box + name + ":") }

// keyOf is the name of the key that a value is encrypted with; "" if it is in clear text.
func keyOf(stored []byte) string {
	rest, ok := bytes.CutPrefix(stored, []byte(box))
	if !ok {
		return ""
	}
	name, _, _ := bytes.Cut(rest, []byte(":"))
	return string(name)
}

// transformer writes with the key called current ("": in clear text), and reads with all.
func transformer(keys []Key, current string) value.Transformer {
	clear := value.PrefixTransformer{Transformer: identity.NewEncryptCheckTransformer()}
	var first, others []value.PrefixTransformer
	for _, k := range keys {
		t := value.PrefixTransformer{Prefix: prefix(k.Name), Transformer: secretbox.NewSecretboxTransformer(k.secret)}
		if k.Name == current {
			first = append(first, t)
		} else {
			others = append(others, t)
		}
	}
	switch {
	case current == "":
		return value.NewPrefixTransformers(errNoKey, append([]value.PrefixTransformer{clear}, others...)...)
	case first == nil:
		first = []value.PrefixTransformer{{Prefix: prefix(current), Transformer: missing(current)}}
	}
	return value.NewPrefixTransformers(errNoKey, append(append(first, others...), clear)...)
}

var errNoKey = errors.New("this peer does not have the key that the Secret is encrypted with; see `rookery status`")

// missing stands for a key that this peer does not have: nothing may be written in clear text instead.
type missing string

func (m missing) TransformFromStorage(context.Context, []byte, value.Context) ([]byte, bool, error) {
	return nil, false, errNoKey
}

func (m missing) TransformToStorage(context.Context, []byte, value.Context) ([]byte, error) {
	return nil, errNoKey
}
