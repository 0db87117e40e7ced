package notify

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Namespace and Name are those of the ConfigMap with the settings, and of the Secret with their credentials. There is
// only this one Secret, so that the right to edit the ConfigMap is not the right to read any other.
const (
	Namespace = "kube-system"
	Name      = "rookery-alerts"
)

// Secret is the data of the Secret; nil: there is none.
type Secret map[string][]byte

// value is text that is written in place, or is in the Secret or in a file.
type value struct {
	SecretKey string `json:"secretKey"`
	File      string `json:"file"`

	text  string
	refer bool // it was written with keys
}

func (v *value) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &v.text) == nil {
		return nil
	}
	type keys value
	v.refer = true
	return json.Unmarshal(data, (*keys)(v))
}

func (v *value) set() bool     { return v.refer || v.text != "" }
func (v *value) inPlace() bool { return !v.refer && v.text != "" }

// in is its text; "" if the Secret lacks that, which [resolver.get] reports.
func (v *value) in(secret Secret) string {
	if v.SecretKey != "" {
		return cleaned(secret[v.SecretKey])
	}
	return v.text
}

func (v *value) load(readFile func(string) ([]byte, error)) error {
	switch {
	case v.refer && (v.File == "") == (v.SecretKey == ""):
		return errors.New("a value is text, {secretKey: KEY} or {file: PATH}")
	case v.File == "":
		return nil
	case readFile == nil:
		return fmt.Errorf("only a peer's alerts-file may name files: put %s into the Secret, and write {secretKey: KEY}", v.File)
	}
	data, err := readFile(v.File)
	if v.text = cleaned(data); err == nil && v.text == "" {
		return fmt.Errorf("%s is empty", v.File)
	}
	return err
}

// cleaned is a value in UTF-8, without what editors and env files put around it: a byte order mark, white space, and quotes around a URL.
func cleaned(data []byte) string {
	if decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data); err == nil { // else it is no text
		data = decoded
	}
	text := strings.TrimSpace(string(data))
	if bare := strings.Trim(text, `"'`); strings.HasPrefix(bare, "http://") || strings.HasPrefix(bare, "https://") {
		return bare
	}
	return text
}

// credential refuses one that is written in place, where more people can read it.
func (v *value) credential(key string) error {
	if v.inPlace() {
		return fmt.Errorf("%s is a credential: put it into the Secret %s/%s, and write %s: {secretKey: KEY}", key, Namespace, Name, key)
	}
	return nil
}

// resolver looks up the values of one delivery, and keeps them out of its error.
type resolver struct {
	secret Secret
	hidden []string
	err    error // the first
}

func (r *resolver) get(v *value) string {
	text := v.in(r.secret)
	if v.SecretKey != "" {
		if r.secret == nil {
			r.err = cmp.Or(r.err, fmt.Errorf("there is no Secret %s/%s, which should have the key %q", Namespace, Name, v.SecretKey))
		} else if text == "" {
			r.err = cmp.Or(r.err, fmt.Errorf("the Secret %s/%s has nothing under the key %q", Namespace, Name, v.SecretKey))
		}
	}
	if v.refer {
		r.hidden = append(r.hidden, text)
	}
	return text
}

// tls trusts the CA if there is one, and else those of the machine.
func (r *resolver) tls(ca *value) *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if pem := r.get(ca); pem != "" {
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM([]byte(pem)) {
			r.err = cmp.Or(r.err, errors.New("ca has no certificate in PEM"))
		}
	}
	return cfg
}

// Failure is the error of a delivery.
type Failure struct {
	Text string `json:"text"`
	// Answered: the receiver has refused the message, so another peer would fare no better.
	Answered bool `json:"answered,omitempty"`
	// Refused: this message may be to blame, so another one may be taken.
	Refused bool `json:"refused,omitempty"`
	// Wait is how long the receiver is to be sent nothing, in nanoseconds.
	Wait time.Duration `json:"wait,omitempty"`
}

// Advice is for [plan.Machine.Delivered].
func (f *Failure) Advice() (refused bool, wait time.Duration) { return f.Refused, f.Wait }

func (f *Failure) Error() string { return f.Text }

// failure is err without what is secret.
func (r *resolver) failure(err error, answered bool) *Failure {
	text := err.Error()
	slices.SortFunc(r.hidden, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range r.hidden {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(hidden)")
		}
	}
	var unknown x509.UnknownAuthorityError
	if errors.As(err, &unknown) {
		text += "; set ca to the certificate of its CA"
	} else if errors.As(err, new(tls.RecordHeaderError)) {
		text += "; that port does not speak TLS: check it, and https:// or tls"
	}
	return &Failure{Text: Line(text, 400), Answered: answered}
}
