package signin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"

	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
)

// seal keeps what a browser carries from being read or changed by others. They may see it: cookies go to every port of a
// host, so also to applications there. It is derived from the keys of service account tokens, which every peer has.
type seal struct{ keys authentication.TokenKeys }

func cipherOf(key *ecdsa.PrivateKey) (cipher.AEAD, error) {
	secret, err := key.Bytes()
	if err != nil {
		return nil, err
	}
	own, err := hkdf.Key(sha256.New, secret, nil, "rookery sign-in", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(own)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (s seal) close(b begun) (string, error) {
	aead, err := cipherOf(s.keys()[0])
	if err != nil {
		return "", fmt.Errorf("seal a sign-in: %w", err)
	}
	data, err := json.Marshal(b)
	if err != nil {
		return "", fmt.Errorf("seal a sign-in: %w", err)
	}
	return base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, data, nil)), nil
}

// open tells false of whatever no peer has sealed.
func (s seal) open(text string) (b begun, ok bool) {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return begun{}, false
	}
	for _, key := range s.keys() {
		if aead, err := cipherOf(key); err == nil {
			if data, err := aead.Open(nil, nil, sealed, nil); err == nil {
				err := json.Unmarshal(data, &b)
				return b, err == nil
			}
		}
	}
	return begun{}, false
}
