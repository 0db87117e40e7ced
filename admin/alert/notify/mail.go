package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	netmail "net/mail"
	"net/textproto"
	"os"
	"strconv"
	"strings"

	"github.com/wneessen/go-mail"
)

// How the connection to a mail server is encrypted.
const (
	startTLS    = "starttls"
	implicitTLS = "tls"
	noTLS       = "none"
)

// mailbox is a mail server, and whom it is to write to.
type mailbox struct {
	Server   string   `json:"server"` // host:port
	TLS      string   `json:"tls"`    // empty: implicitTLS on port 465, else startTLS
	From     string   `json:"from"`
	To       []string `json:"to"`
	Username value    `json:"username"`
	Password value    `json:"password"`
	CA       value    `json:"ca"`
}

func (b *mailbox) Host() string     { return b.Server }
func (b *mailbox) values() []*value { return []*value{&b.Username, &b.Password, &b.CA} }

func (b *mailbox) address() (host string, port int, err error) {
	host, text, err := net.SplitHostPort(b.Server)
	number, err2 := strconv.ParseUint(text, 10, 16)
	if err != nil || err2 != nil || host == "" || number == 0 {
		return "", 0, errors.New("server has to be a host and a port, such as smtp.example.com:587")
	}
	return host, int(number), nil
}

func (b *mailbox) validate() error {
	switch {
	case b.TLS != "" && b.TLS != startTLS && b.TLS != implicitTLS && b.TLS != noTLS:
		return fmt.Errorf("tls %q: there are starttls, tls and none", b.TLS)
	case b.From == "" || len(b.To) == 0:
		return errors.New("mail needs from and to")
	case b.Username.set() != b.Password.set():
		return errors.New("username and password go together")
	case b.TLS == noTLS && b.Password.set():
		return errors.New("a password is not sent without encryption: set tls to starttls or tls")
	}
	for _, address := range append([]string{b.From}, b.To...) {
		if _, err := netmail.ParseAddress(address); err != nil {
			return fmt.Errorf("%q is not a mail address", address)
		}
	}
	_, _, err := b.address()
	return cmp.Or(err, b.Password.credential("password"), validCA(&b.CA))
}

func (b *mailbox) send(ctx context.Context, secret Secret, m Message) *Failure {
	lookup := &resolver{secret: secret}
	client, err := b.client(ctx, lookup)
	letter, err2 := b.letter(m)
	if err := cmp.Or(lookup.err, err, err2); err != nil {
		return lookup.failure(err, false)
	}
	err = client.DialAndSendWithContext(ctx, letter)
	if err == nil || letter.IsDelivered() { // what fails after the server has taken the mail does not matter
		return nil
	}
	var reply *textproto.Error
	var refused *mail.SendError
	answered := errors.As(err, &reply) || errors.As(err, &refused) && refused.ErrorCode() != 0
	if !answered && ctx.Err() != nil {
		err = fmt.Errorf("no answer within %s; check server and tls", Timeout)
	} else if !answered && b.TLS != noTLS && !errors.As(err, new(*net.OpError)) {
		err = fmt.Errorf("%w; a server without encryption needs tls: none", err)
	}
	f := lookup.failure(err, answered)
	f.Refused = errors.As(err, &refused) && refused.ErrorCode()/100 == 5
	if answered { // each refusal counts towards a ban, of a login or of a recipient
		f.Wait = deniedWait
	}
	return f
}

// greeting is the name in EHLO. Strict servers refuse one without a domain, and take an address (RFC 5321 4.1.4).
func greeting() string {
	if name, err := os.Hostname(); err == nil && strings.Contains(name, ".") {
		return name
	}
	return "[127.0.0.1]"
}

func (b *mailbox) letter(m Message) (*mail.Msg, error) {
	letter := mail.NewMsg(mail.WithNoDefaultUserAgent())
	letter.Subject(m.title())
	letter.SetMessageIDWithValue(m.ID + "@alerts.rookery")
	letter.SetGenHeader("Auto-Submitted", "auto-generated") // RFC 3834: no out-of-office replies
	letter.SetBodyString(mail.TypeTextPlain, m.body("", 1<<20, verbatim))
	return letter, errors.Join(letter.From(b.From), letter.To(b.To...))
}

// client returns one whose connection is closed when ctx ends: the library heeds a context only while it dials, and
// leaves the connection open if the greeting or the login fails.
func (b *mailbox) client(ctx context.Context, lookup *resolver) (*mail.Client, error) {
	host, port, err := b.address()
	if err != nil {
		return nil, err
	}
	mode, secure := b.TLS, lookup.tls(&b.CA)
	if secure.ServerName = host; mode == "" && port == 465 {
		mode = implicitTLS
	}
	dial := func(dialCtx context.Context, network, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{}).DialContext(dialCtx, network, b.Server)
		if err != nil {
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, errors.Join(ctx.Err(), conn.Close())
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		if mode == implicitTLS {
			return tls.Client(conn, secure), nil
		}
		return conn, nil
	}
	policy := mail.TLSMandatory
	if mode == implicitTLS || mode == noTLS {
		policy = mail.NoTLS // no STARTTLS
	}
	options := []mail.Option{
		mail.WithPort(port), mail.WithDialContextFunc(dial), mail.WithTLSConfig(secure), mail.WithTLSPolicy(policy),
		mail.WithHELO(greeting()),
	}
	if b.Password.set() {
		options = append(options, mail.WithUsername(lookup.get(&b.Username)), mail.WithPassword(lookup.get(&b.Password)),
			mail.WithOpportunisticSMTPAuth(mail.SMTPAuthPlain, mail.SMTPAuthLogin, mail.SMTPAuthSCRAMSHA256, mail.SMTPAuthCramMD5))
	}
	return mail.NewClient(host, options...)
}
