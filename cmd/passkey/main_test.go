package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/control/apiserver/accounts"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// TestMain is the program itself when package accounts runs this binary.
func TestMain(m *testing.M) {
	if len(os.Args) == 1 {
		main()
		return
	}
	m.Run()
}

// authenticator is a browser at an origin, with one passkey.
type authenticator struct {
	seed, flags byte
	origin      string
}

// The flags of authenticator data.
const present, verified, attested = 0x01, 0x04, 0x40

// answer is that to a ceremony, "create" or "get".
func (a authenticator) answer(ceremony, challenge string) accounts.Proof {
	key, text := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{a.seed}, ed25519.SeedSize)), base64.RawURLEncoding.EncodeToString
	client := fmt.Appendf(nil, `{"type": "webauthn.%s", "challenge": %q, "origin": %q}`, ceremony, challenge, a.origin)
	site, clientSum := sha256.Sum256([]byte("pi.example")), sha256.Sum256(client)
	data := append(site[:], a.flags, 0, 0, 0, 0)
	response := fmt.Sprintf(`"authenticatorData": %q, "signature": %q`,
		text(data), text(ed25519.Sign(key, slices.Concat(data, clientSum[:]))))
	if ceremony == "create" { // in CBOR: the ID "key" and a COSE key, without attestation
		data[len(site)] |= attested
		data = slices.Concat(data, make([]byte, 16), []byte("\x00\x03key\xa4\x01\x01\x03\x27\x20\x06\x21\x58\x20"), []byte(key[32:]))
		object := slices.Concat([]byte("\xa3\x63fmt\x64none\x67attStmt\xa0\x68authData\x58"), []byte{byte(len(data))}, data)
		response = fmt.Sprintf(`"attestationObject": %q`, text(object))
	}
	return accounts.Proof{ID: "a2V5", Challenge: challenge, Answer: fmt.Appendf(nil,
		`{"id": "a2V5", "rawId": "a2V5", "type": "public-key", "response": {"clientDataJSON": %q, %s}}`, text(client), response)}
}

func TestPasskeys(t *testing.T) {
	const password, origin = "three unrelated words", "https://pi.example:6443"
	store, ctx := raftstore.NewMemory(), t.Context()
	users, otherPeer := accounts.New(store, os.Executable), accounts.New(store, os.Executable)
	phone := authenticator{1, present | verified, origin}
	expect := func(what string, err error, works bool) {
		t.Helper()
		if (err == nil) != works || apierrors.IsTooManyRequests(err) {
			t.Fatalf("%s: %v", what, err)
		}
	}
	add := func(password string) error {
		return users.AddPasskey(ctx, accounts.Attempt{Name: "ann", Password: password},
			accounts.Passkey{Host: "pi.example:6443"}, phone.answer("create", users.Challenge()))
	}
	signIn := func(at *accounts.Users, name string, proof accounts.Proof) error {
		_, err := at.SignIn(ctx, accounts.Attempt{Name: name, Passkey: &proof})
		return err
	}
	expect("add users", errors.Join(users.Add(ctx, "ann", password), users.Add(ctx, "bob", password)), true)
	expect("add with a wrong password", add("wrong"), false)
	expect("add", add(password), true)

	proof := phone.answer("get", otherPeer.Challenge())
	expect("as another user", signIn(otherPeer, "bob", proof), false)
	expect("sign in", signIn(otherPeer, "ann", proof), true)
	expect("once more", signIn(otherPeer, "ann", proof), false)
	expect("once more at another peer", signIn(users, "ann", proof), false)
	proof.Challenge = otherPeer.Challenge()
	expect("once more for a new challenge", signIn(otherPeer, "ann", proof), false)
	for what, a := range map[string]authenticator{
		"another key": {2, phone.flags, origin}, "no PIN": {1, present, origin}, "another port": {1, phone.flags, "https://pi.example"},
	} {
		expect(what, signIn(otherPeer, "ann", a.answer("get", otherPeer.Challenge())), false)
	}

	expect("remove", users.RemovePasskey(ctx, "ann", proof.ID), true)
	expect("a removed passkey", signIn(users, "ann", phone.answer("get", users.Challenge())), false)
	expect("add, and set a password", errors.Join(add(password), users.SetPassword(ctx, "ann", password)), true)
	expect("after a new password", signIn(users, "ann", phone.answer("get", users.Challenge())), false)
}
