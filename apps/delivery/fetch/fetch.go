// Package fetch gets the files of a Git repository or an OCI artifact, and verifies their signature. It runs no other
// program and reads no configuration of the user. What the files mean is package render's affair.
package fetch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// ErrSignature is wrapped by the error for a version that none of the keys has signed.
var ErrSignature = errors.New("not signed by a trusted key")

// Request names what to fetch.
type Request struct {
	// Origin has Git or OCI set.
	Origin delivery.Origin
	// Secret is the data of the Source's Secret, or nil.
	Secret map[string][]byte
	// Keys are public keys as [ParseKey] takes them. If there is one, Files demands a signature.
	Keys []string
	// Cache is a directory that fetch has to itself, so that the next commit costs only what has changed. It may be
	// missing or damaged. Empty is none.
	Cache string
	// Path is the part of the origin that will be rendered; empty is all. What cannot be fetched (a submodule, a file
	// in Git LFS, a link that leads outside) is an error there, and is left out elsewhere.
	Path string
}

// origin is a Git repository or an OCI repository.
type origin interface {
	latest(ctx context.Context) (id string, err error)
	files(ctx context.Context, keys keyring, into *tree) (delivery.Version, error)
	// String names it without credentials.
	String() string
}

func (r Request) origin() (origin, error) {
	switch {
	case r.Origin.Git != nil:
		return newRepository(r)
	case r.Origin.OCI != nil:
		return newArtifact(r)
	}
	return nil, errors.New("the source names neither a Git repository nor an OCI artifact")
}

// Latest asks which version the origin has now. It downloads no files, verifies nothing and writes nothing.
func Latest(ctx context.Context, r Request) (id string, err error) {
	from, err := r.origin()
	if err != nil {
		return "", err
	}
	id, err = from.latest(ctx)
	return id, r.failure(from, err)
}

// Files writes the version that the origin has now into a directory, which has to be empty or missing. After an error
// it is empty. The version's ID is the one that [Latest] gives for it.
func Files(ctx context.Context, r Request, into string) (version delivery.Version, err error) {
	from, err := r.origin()
	if err != nil {
		return version, err
	}
	keys, err := parseKeys(r.Keys)
	if err != nil {
		return version, err
	}
	if entries, _ := os.ReadDir(into); len(entries) > 0 { // fill reports a directory that cannot be read
		return version, fmt.Errorf("%s is not empty", into)
	}
	err = fill(into, r.Path, func(t *tree) (err error) {
		version, err = from.files(ctx, keys, t)
		return err
	})
	if err != nil {
		return delivery.Version{}, r.failure(from, err)
	}
	return version, nil
}

// told is an error in words that may be shown to everybody who can read the Source.
type told struct {
	text  string
	cause error
}

func (e told) Error() string { return e.text }
func (e told) Unwrap() error { return e.cause }

// failure names the origin, and cleans what a server may have put into the message.
func (r Request) failure(from origin, err error) error {
	if err == nil {
		return nil
	}
	text := explainNetwork(err).Error()
	for _, key := range []string{delivery.SecretPassword, delivery.SecretToken} {
		if secret := r.value(key); len(secret) >= 6 { // a shorter one would be guessed from the gaps
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return told{printable.Short(from.String()+": "+text, 1000), err}
}

// value is one of the Secret, without the newline that a file ends with.
func (r Request) value(key string) string { return strings.TrimRight(string(r.Secret[key]), "\r\n") }
