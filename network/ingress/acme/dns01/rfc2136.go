package dns01

import (
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// fudge is by how many seconds the clocks may differ (RFC 8945 10).
	fudge = 300
	// updateTimeout leaves a server time to write its journal and sign the zone.
	updateTimeout = 15 * time.Second
)

// RFC2136 is a [Provider] for servers that take dynamic updates signed with TSIG: BIND, Knot, PowerDNS, Technitium.
type RFC2136 struct {
	// Server is HOST:PORT of the primary.
	Server string
	// KeyFile holds the key as BIND's tsig-keygen prints it, or as ALGORITHM:NAME:SECRET.
	KeyFile string
}

// Validate says what is wrong with the file of the key. It asks no server.
func (p RFC2136) Validate() error {
	_, err := p.key()
	return err
}

// Add implements [Provider].
func (p RFC2136) Add(ctx context.Context, r Record) error { return p.update(ctx, r, (*dns.Msg).Insert) }

// Remove implements [Provider].
func (p RFC2136) Remove(ctx context.Context, r Record) error {
	return p.update(ctx, r, (*dns.Msg).Remove)
}

func (p RFC2136) update(ctx context.Context, r Record, change func(*dns.Msg, []dns.RR)) error {
	key, err := p.key()
	if err != nil {
		return err
	}
	update := new(dns.Msg).SetUpdate(r.Zone)
	header := dns.RR_Header{Name: r.Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: uint32(ttl.Seconds())}
	change(update, []dns.RR{&dns.TXT{Hdr: header, Txt: []string{r.Value}}})
	update.SetTsig(key.name, key.algorithm, fudge, time.Now().Unix())
	client := &dns.Client{Net: "tcp", Timeout: updateTimeout, TsigSecret: map[string]string{key.name: key.secret}}
	answer, _, err := client.ExchangeContext(ctx, update, p.Server)
	switch {
	case answer != nil && answer.Rcode != dns.RcodeSuccess: // before err: a refusal's signature does not verify
		return fmt.Errorf("%s answers %s", p.Server, refusal(answer))
	case err != nil:
		return fmt.Errorf("send the update to %s: %w", p.Server, err)
	}
	return nil
}

// refusal is the code of an answer with its cure.
func refusal(answer *dns.Msg) string {
	code := answer.Rcode
	if signature := answer.IsTsig(); signature != nil && signature.Error != 0 {
		code = int(signature.Error)
	}
	cure := "its log says why"
	switch code {
	case dns.RcodeBadKey, dns.RcodeBadSig:
		cure = "the key's name, algorithm or secret in ingress-acme-dns-secret-file is not the server's"
	case dns.RcodeBadTime:
		cure = "its clock and this peer's differ by more than 5 minutes"
	case dns.RcodeRefused:
		cure = "allow the key to update TXT records of this name"
	case dns.RcodeNotAuth, dns.RcodeNotZone:
		cure = "ingress-acme-dns-server has to be the primary of this zone"
	}
	return dns.RcodeToString[code] + ": " + cure
}

type tsigKey struct{ algorithm, name, secret string }

// key quotes nothing of the file in its errors: any part of it may be the secret.
func (p RFC2136) key() (key tsigKey, err error) {
	text, err := readSecret(p.KeyFile)
	if err != nil {
		return key, err
	}
	field := func(word string) string {
		if m := regexp.MustCompile(`(?m)(?:^|[{;])\s*` + word + `\s+"?([^\s";{]+)`).FindStringSubmatch(text); m != nil {
			return m[1]
		}
		return ""
	}
	key = tsigKey{field("algorithm"), field("key"), field("secret")}
	if parts := strings.Split(text, ":"); len(parts) == 3 && key.secret == "" {
		key = tsigKey{parts[0], parts[1], parts[2]}
	}
	_, isName := dns.IsDomainName(key.name)
	if raw, err := base64.StdEncoding.DecodeString(key.secret); err != nil || len(raw) == 0 || !isName {
		return key, fmt.Errorf("%s holds no TSIG key: put there what tsig-keygen prints, or ALGORITHM:NAME:SECRET", p.KeyFile)
	}
	key.algorithm, key.name = dns.CanonicalName(key.algorithm), dns.CanonicalName(key.name)
	if !slices.Contains([]string{dns.HmacSHA1, dns.HmacSHA224, dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}, key.algorithm) {
		return key, fmt.Errorf("the algorithm of the key in %s is not hmac-sha1, -sha224, -sha256, -sha384 or -sha512", p.KeyFile)
	}
	return key, nil
}
