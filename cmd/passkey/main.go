// Command passkey verifies one WebAuthn registration or sign-in, and keeps nothing. rookery carries it, so that the
// daemon has none of the library's memory. Package api/passkeywire has its input and output.
package main

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/webauthn"

	"github.com/rundigitalplatform/rookery/api/passkeywire"
)

func main() {
	var q passkeywire.Question
	err := json.NewDecoder(os.Stdin).Decode(&q)
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(judge(q))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func judge(q passkeywire.Question) (v passkeywire.Verdict) {
	credential, err := verify(q)
	if err == nil {
		v.ID = base64.RawURLEncoding.EncodeToString(credential.ID)
		v.Credential, err = json.Marshal(credential)
	}
	if err != nil {
		return passkeywire.Verdict{Refusal: err.Error()}
	}
	return v
}

func verify(q passkeywire.Question) (*webauthn.Credential, error) {
	origin := url.URL{Scheme: "https", Host: q.Host}
	party, err := webauthn.New(&webauthn.Config{RPID: origin.Hostname(), RPOrigins: []string{origin.String()}})
	if err != nil {
		return nil, err
	}
	who, session := owner{name: q.User}, webauthn.SessionData{
		Challenge: q.Challenge, UserID: []byte(q.User), CredParams: webauthn.CredentialParametersDefault(),
		UserVerification: protocol.VerificationRequired, // a passkey is the only factor, so holding it is not enough
	}
	if len(q.Credential) == 0 {
		answer, err := protocol.ParseCredentialCreationResponseBytes(q.Answer)
		if err != nil {
			return nil, err
		}
		return party.CreateCredential(who, session, answer)
	}
	answer, err := protocol.ParseCredentialRequestResponseBytes(q.Answer)
	if err := errors.Join(err, json.Unmarshal(q.Credential, &who.credential)); err != nil {
		return nil, err
	}
	return party.ValidateLogin(who, session, answer)
}

// owner implements [webauthn.User].
type owner struct {
	name       string
	credential webauthn.Credential
}

func (o owner) WebAuthnID() []byte          { return []byte(o.name) }
func (o owner) WebAuthnName() string        { return o.name }
func (o owner) WebAuthnDisplayName() string { return o.name }
func (o owner) WebAuthnCredentials() []webauthn.Credential {
	return []webauthn.Credential{o.credential}
}
