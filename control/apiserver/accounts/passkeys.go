package accounts

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/api/passkeywire"
)

// mostPasskeys bounds a user's record.
const mostPasskeys = 10

// Passkey is a WebAuthn credential, as its owner sees it.
type Passkey struct {
	ID      string    `json:"id"`
	Host    string    `json:"host"`    // of the console at which it was made, and alone works
	Browser string    `json:"browser"` // that has made it
	Created time.Time `json:"created"`
}

type storedPasskey struct {
	Passkey
	Credential json.RawMessage `json:"credential"`
}

// Proof is what a browser has made of a [Users.Challenge].
type Proof struct {
	ID        string          `json:"id"`
	Challenge string          `json:"challenge"`
	Answer    json.RawMessage `json:"answer"` // a PublicKeyCredential
}

// Challenge is good for one [Proof] at this peer, within five minutes.
func (u *Users) Challenge() string { return u.challenges.issue() }

// Passkeys are those of a user.
func (u *Users) Passkeys(name string) ([]Passkey, error) {
	rec, err := u.get(name)
	all := []Passkey{}
	for _, p := range rec.Passkeys {
		all = append(all, p.Passkey)
	}
	return all, err
}

// AddPasskey takes the user's password, so that a stolen session cannot make itself last. p has Host and Browser.
func (u *Users) AddPasskey(ctx context.Context, a Attempt, p Passkey, proof Proof) error {
	rec, err := u.get(a.Name)
	if err != nil {
		return err
	}
	if len(rec.Passkeys) >= mostPasskeys {
		return refusal(http.StatusConflict, "you have %d passkeys already: remove one first", mostPasskeys)
	}
	var v passkeywire.Verdict
	err = u.check(ctx, a, func() (err error) {
		if rec.Password.verify(a.Password) != nil { // not 401, which would say that the session is over
			return refusal(http.StatusForbidden, "The password is wrong.")
		}
		v, err = u.ask(ctx, a.Name, storedPasskey{Passkey: p}, proof)
		return err
	})
	if err != nil {
		return err
	}
	p.ID, p.Created = v.ID, time.Now().UTC()
	rec.Passkeys = append(rec.Passkeys, storedPasskey{p, v.Credential})
	return u.write(ctx, a.Name, rec)
}

// RemovePasskey leaves the sessions that began with it.
func (u *Users) RemovePasskey(ctx context.Context, name, id string) error {
	rec, err := u.get(name)
	if err != nil {
		return err
	}
	had := len(rec.Passkeys)
	rec.Passkeys = slices.DeleteFunc(rec.Passkeys, func(p storedPasskey) bool { return p.ID == id })
	if len(rec.Passkeys) == had {
		return refusal(http.StatusNotFound, "you have no such passkey")
	}
	return u.write(ctx, name, rec)
}

func (u *Users) verifyPasskey(ctx context.Context, name string, rec record, proof Proof) error {
	for _, p := range rec.Passkeys {
		if p.ID == proof.ID {
			_, err := u.ask(ctx, name, p, proof)
			return err
		}
	}
	return apierrors.NewUnauthorized("This passkey was removed, or the password was changed since. " +
		"Sign in with the password, and add a passkey again.")
}

// ask has cmd/passkey verify a proof, and then spends its challenge. It is called with Users.hashing held.
func (u *Users) ask(ctx context.Context, name string, p storedPasskey, proof Proof) (v passkeywire.Verdict, _ error) {
	switch {
	case u.program == nil:
		return v, errors.New("this peer has no program for passkeys: use the password")
	case !u.challenges.open(proof.Challenge):
		return v, refusal(http.StatusBadRequest, "The passkey's challenge has expired, or is another peer's. Try again.")
	}
	path, err := u.program()
	if err != nil {
		return v, err
	}
	question, err := json.Marshal(passkeywire.Question{
		User: name, Host: p.Host, Challenge: proof.Challenge, Answer: proof.Answer, Credential: p.Credential,
	})
	if err != nil {
		return v, fmt.Errorf("encode the passkey: %w", err)
	}
	cmd := exec.CommandContext(ctx, path)
	cmd.Stdin = bytes.NewReader(question)
	out, err := cmd.CombinedOutput()
	if err := cmp.Or(err, json.Unmarshal(out, &v)); err != nil {
		return v, fmt.Errorf("verify the passkey: %w: %.200s", err, out)
	}
	if v.ID == "" {
		return v, refusal(http.StatusBadRequest, "The passkey for %s is not accepted (%s). Use the password.", p.Host, v.Refusal)
	}
	u.challenges.spend(proof.Challenge)
	return v, nil
}
