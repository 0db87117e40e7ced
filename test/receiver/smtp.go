package receiver

import (
	"crypto/tls"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
)

// Mail is one that the server has taken. Subject and Body are decoded, with \n between lines.
type Mail struct {
	From          string // of the envelope; so To
	To            []string
	Header        mail.Header
	Subject, Body string
	Encrypted     bool
}

// SMTPOptions are what a mail server demands. The zero value takes any mail.
type SMTPOptions struct {
	StartTLS           *tls.Config // for TLS from the start, wrap the listener instead
	Username, Password string      // empty: no login
}

// SMTP is a mail server. Its methods may be called concurrently.
type SMTP struct {
	options SMTPOptions

	mu    sync.Mutex
	mails []Mail
}

// ServeSMTP takes mail on a listener until the test ends.
func ServeSMTP(t testing.TB, l net.Listener, o SMTPOptions) *SMTP {
	s := &SMTP{options: o}
	server := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) { return &session{server: s, conn: c}, nil }))
	server.Domain, server.TLSConfig = "receiver.test", o.StartTLS
	serve(t, server, l, smtp.ErrServerClosed)
	return s
}

// Mails are all so far, in order.
func (s *SMTP) Mails() []Mail {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mails)
}

// Lines are those of all bodies so far that begin with prefix.
func (s *SMTP) Lines(prefix string) (lines []string) {
	for _, m := range s.Mails() {
		for line := range strings.Lines(m.Body) {
			if strings.HasPrefix(line, prefix) {
				lines = append(lines, strings.TrimSpace(line))
			}
		}
	}
	return lines
}

type session struct {
	server   *SMTP
	conn     *smtp.Conn
	loggedIn bool
	mail     Mail
}

func (s *session) Reset()                   { s.mail = Mail{} }
func (s *session) Logout() error            { return nil }
func (s *session) AuthMechanisms() []string { return []string{sasl.Plain} }

func (s *session) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, username, password string) error {
		if s.loggedIn = username == s.server.options.Username && password == s.server.options.Password; !s.loggedIn {
			return smtp.ErrAuthFailed
		}
		return nil
	}), nil
}

func (s *session) Mail(from string, _ *smtp.MailOptions) error {
	if s.server.options.Username != "" && !s.loggedIn {
		return smtp.ErrAuthRequired
	}
	s.mail.From = from
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.mail.To = append(s.mail.To, to)
	return nil
}

func (s *session) Data(r io.Reader) error {
	m, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	if m.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
		m.Body = quotedprintable.NewReader(m.Body)
	}
	body, err := io.ReadAll(m.Body)
	if err != nil {
		return err
	}
	if s.mail.Subject, err = new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); err != nil {
		return err
	}
	s.mail.Header, s.mail.Body = m.Header, strings.ReplaceAll(string(body), "\r\n", "\n")
	_, s.mail.Encrypted = s.conn.TLSConnectionState()
	s.server.mu.Lock()
	defer s.server.mu.Unlock()
	s.server.mails = append(s.server.mails, s.mail)
	return nil
}
