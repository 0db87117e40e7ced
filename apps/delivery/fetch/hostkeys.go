package fetch

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// ScanHost asks the server of an SSH URL for its host key, without signing in. It returns the line for known_hosts, and
// the fingerprint as `ssh-keygen -l` shows it. Nothing proves that it is the right server: a person has to compare that.
func ScanHost(ctx context.Context, url string) (knownHosts []byte, fingerprints []string, err error) {
	endpoint, err := parseURL(url)
	if err != nil {
		return nil, nil, err
	}
	if endpoint.Protocol != "ssh" {
		return nil, nil, errors.New("only an SSH URL has a host key")
	}
	address, found := sshAddress(endpoint), make(chan ssh.PublicKey, 1)
	_, _, err = newDialer().ssh(ctx, address, &ssh.ClientConfig{
		HostKeyAlgorithms: plainAlgorithms(),
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			found <- key
			return errors.New("only the host key was wanted")
		},
	})
	select {
	case key := <-found:
		line := knownhosts.Line([]string{address}, key) + "\n"
		return []byte(line), []string{describeSSH(key)}, nil
	default:
		return nil, nil, fmt.Errorf("ask %s for its host key: %w", address, explainNetwork(err))
	}
}

// plainAlgorithms are those of host keys without a certificate, in the order of OpenSSH.
func plainAlgorithms() []string {
	return []string{
		ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521,
		ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256,
	}
}

// hostKeys is what known_hosts says of one server. Package knownhosts reads only files, and asking must write none.
type hostKeys struct{ keys, authorities, revoked []ssh.PublicKey }

func hostKeysOf(knownHosts []byte, address string) (known hostKeys, err error) {
	host := knownhosts.Normalize(address)
	for {
		marker, patterns, key, _, rest, err := ssh.ParseKnownHosts(knownHosts)
		if err == io.EOF {
			break
		} else if err != nil {
			return known, fmt.Errorf("%s of the Secret has to be as `ssh-keyscan` prints it: %w", delivery.SecretKnownHosts, err)
		}
		switch knownHosts = rest; {
		case marker == "revoked":
			known.revoked = append(known.revoked, key)
		case !matchesHost(patterns, host):
		case marker == "cert-authority":
			known.authorities = append(known.authorities, key)
		case marker == "":
			known.keys = append(known.keys, key)
		}
	}
	if len(known.keys)+len(known.authorities) == 0 {
		return known, fmt.Errorf("the host key of %s %w: put the output of `ssh-keyscan` into the Secret as %s",
			host, ErrUnknownHost, delivery.SecretKnownHosts)
	}
	return known, nil
}

// matchesHost knows wildcards, negation and hashed names: see sshd(8).
func matchesHost(patterns []string, host string) (matches bool) {
	host = strings.ToLower(host)
	for _, pattern := range patterns {
		pattern, negated := strings.CutPrefix(pattern, "!")
		literal := strings.NewReplacer(`\`, `\\`, `[`, `\[`).Replace(strings.ToLower(pattern))
		match, _ := path.Match(literal, host) // with these escaped, no pattern is malformed
		if hashed, ok := strings.CutPrefix(pattern, "|1|"); ok {
			match = matchesHashed(hashed, host)
		}
		if match && negated {
			return false
		}
		matches = matches || match
	}
	return matches
}

func matchesHashed(hashed, host string) bool {
	encoded, sum, _ := strings.Cut(hashed, "|")
	salt, err := base64.StdEncoding.DecodeString(encoded)
	mac := hmac.New(sha1.New, salt)
	mac.Write([]byte(host))
	return err == nil && base64.StdEncoding.EncodeToString(mac.Sum(nil)) == sum
}

// algorithms has those of the known keys first, so that a server with several keys shows one of these.
func (h hostKeys) algorithms() []string {
	var first []string
	if len(h.authorities) > 0 {
		first = []string{ssh.CertAlgoED25519v01, ssh.CertAlgoECDSA256v01, ssh.CertAlgoRSASHA512v01}
	}
	for _, key := range h.keys {
		if key.Type() == ssh.KeyAlgoRSA {
			first = append(first, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			first = append(first, key.Type())
		}
	}
	return append(first, plainAlgorithms()...)
}

// check is an [ssh.HostKeyCallback].
func (h hostKeys) check(address string, remote net.Addr, key ssh.PublicKey) error {
	checker := ssh.CertChecker{
		IsHostAuthority: func(ca ssh.PublicKey, _ string) bool { return has(h.authorities, ca) && !has(h.revoked, ca) },
		IsRevoked:       func(c *ssh.Certificate) bool { return has(h.revoked, c.Key) },
		HostKeyFallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			if has(h.keys, key) && !has(h.revoked, key) {
				return nil
			}
			return fmt.Errorf("the server shows the host key %s, which is not trusted: "+
				"the connection may be intercepted. If the server has a new key, put it into %s of the Secret",
				describeSSH(key), delivery.SecretKnownHosts)
		},
	}
	return checker.CheckHostKey(address, remote, key)
}

func has(keys []ssh.PublicKey, key ssh.PublicKey) bool {
	return slices.ContainsFunc(keys, func(k ssh.PublicKey) bool { return bytes.Equal(k.Marshal(), key.Marshal()) })
}

func describeSSH(key ssh.PublicKey) string { return key.Type() + " " + ssh.FingerprintSHA256(key) }
