package accounts

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"net/http"
	"runtime/debug"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"
	"golang.org/x/text/unicode/norm"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// The length of a password, in characters.
const shortest, longest = 12, 256

// digest is a password's hash by argon2id with one lane. It has its costs, so that a later version can raise them.
type digest struct {
	Passes uint32 `json:"passes"`
	KiB    uint32 `json:"kib"`
	Salt   string `json:"salt"`
	Hash   []byte `json:"argon2id"`
}

// newDigest has no hash yet, and so matches no password. 19 MiB are what a small board can spare.
func newDigest() digest { return digest{Passes: 2, KiB: 19 << 10, Salt: rand.Text()} }

// hash is called with Users.hashing held. Keyboards encode the same letter in different ways, hence NFKC.
func (d digest) hash(password string) []byte {
	defer debug.FreeOSMemory() // or the next hash would take its memory beside this one's
	return argon2.IDKey(norm.NFKC.Bytes([]byte(password)), []byte(d.Salt), d.Passes, d.KiB, 1, 32)
}

func (d digest) verify(password string) error {
	if subtle.ConstantTimeCompare(d.hash(password), d.Hash) != 1 {
		return apierrors.NewUnauthorized("The name or the password is wrong.")
	}
	return nil
}

// tag is a secret for one purpose that changes with each new password, and tells nothing of it.
func (d digest) tag(purpose string) string {
	sum := sha256.Sum256([]byte(purpose + " " + d.Salt))
	return hex.EncodeToString(sum[:12])
}

func (u *Users) digestOf(ctx context.Context, password string) (digest, error) {
	if n := utf8.RuneCountInString(password); n < shortest || n > longest {
		return digest{}, refusal(http.StatusBadRequest,
			"a password needs %d to %d characters, and this one has %d: try a few unrelated words", shortest, longest, n)
	}
	if err := u.hashing.Acquire(ctx, 1); err != nil {
		return digest{}, fmt.Errorf("wait to hash the password: %w", err)
	}
	defer u.hashing.Release(1)
	d := newDigest()
	d.Hash = d.hash(password)
	return d, nil
}
