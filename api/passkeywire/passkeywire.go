// Package passkeywire defines the JSON messages that the daemon exchanges with the program cmd/passkey over the
// program's standard input and output.
package passkeywire

import (
	"encoding/json"
)

// Question asks whether a browser's answer to a challenge is right.
type Question struct {
	User      string
	Host      string // of the console, with the port unless that is 443
	Challenge string
	Answer    json.RawMessage // a PublicKeyCredential
	// Credential is that of the [Verdict] on the registration. Empty: this is the registration.
	Credential json.RawMessage `json:",omitempty"`
}

// Verdict has either a refusal, or the credential with its ID.
type Verdict struct {
	Refusal    string
	ID         string
	Credential json.RawMessage
}
