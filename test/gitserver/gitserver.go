// Package gitserver is a real Git server on the client's machine of a lab: Git's own git-http-backend behind HTTPS with
// a password, and Debian's sshd. The tests and benchmarks of Sources follow its repositories.
package gitserver

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"

	"k8s.io/client-go/util/cert"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/test/lab"
)

const username = "git"

// Server lasts as long as its lab and this process.
type Server struct {
	// Offline makes HTTPS answer 503.
	Offline atomic.Bool
	// Requests counts those by HTTPS.
	Requests atomic.Int64
	// Secret is the data of a Source's Secret that has the logins of both protocols.
	Secret map[string][]byte

	dir        string
	https, ssh string // what URLs begin with
}

// Start starts both servers.
func Start(ctx context.Context, l *lab.Lab) (*Server, error) {
	host, err := l.Host(lab.Client)
	if err != nil {
		return nil, err
	}
	s := &Server{dir: filepath.Join(l.HostDir(lab.Client), "git"), Secret: map[string][]byte{}}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return nil, err
	}
	if err := s.startHTTPS(ctx, l, host.IP); err != nil {
		return nil, fmt.Errorf("serve Git by HTTPS: %w", err)
	}
	if err := s.startSSH(ctx, l, host.IP); err != nil {
		return nil, fmt.Errorf("serve Git by SSH: %w", err)
	}
	return s, nil
}

// Mirror serves the same repositories by HTTPS in another lab, with logins of its own.
func (s *Server) Mirror(ctx context.Context, l *lab.Lab) (*Server, error) {
	host, err := l.Host(lab.Client)
	if err != nil {
		return nil, err
	}
	mirror := &Server{dir: s.dir, Secret: map[string][]byte{}}
	return mirror, mirror.startHTTPS(ctx, l, host.IP)
}

// URL is that of a repository by HTTPS.
func (s *Server) URL(name string) string { return s.https + "/" + name + ".git" }

func (s *Server) startHTTPS(ctx context.Context, l *lab.Lab, ip string) error {
	git, err := exec.LookPath("git")
	if err != nil {
		return err
	}
	chain, key, err := cert.GenerateSelfSignedCertKey(ip, nil, nil)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return err
	}
	listener, err := l.ListenOn(ctx, lab.Client, net.JoinHostPort(ip, "0"))
	if err != nil {
		return err
	}
	s.https = "https://" + listener.Addr().String()
	secret := rand.Text()
	s.Secret[delivery.SecretCA] = chain
	s.Secret[delivery.SecretUsername], s.Secret[delivery.SecretPassword] = []byte(username), []byte(secret)
	backend := &cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + s.dir, "GIT_HTTP_EXPORT_ALL=1"},
	}
	server := &http.Server{
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}}, ReadHeaderTimeout: time.Minute,
		ErrorLog: log.New(io.Discard, "", 0), // clients are killed in the middle of handshakes
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.Requests.Add(1)
			switch user, password, _ := r.BasicAuth(); {
			case s.Offline.Load():
				http.Error(w, "offline", http.StatusServiceUnavailable)
			case user != username || password != secret:
				w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
				http.Error(w, "wrong login", http.StatusUnauthorized)
			default:
				r.TransferEncoding = nil // package cgi refuses chunked bodies; the backend reads to their end
				backend.ServeHTTP(w, r)
			}
		}),
	}
	go func() { log.Println("the Git server has ended:", server.ServeTLS(listener, "", "")) }()
	return nil
}

// sshd starts Debian's SSH server, which configs/deps.sh has unpacked at $2, on the address $3 with its files in $1.
// Its mounts are the host's own. The user's key has the password of HTTPS as its passphrase, $4: a Secret has one for both.
const sshd = `set -e
mkdir -m 700 $1
cp /etc/passwd $1/passwd
grep -q ^sshd: $1/passwd || echo 'sshd:x:105:65534::/run/sshd:/usr/sbin/nologin' >>$1/passwd
mount --bind $1/passwd /etc/passwd
mkdir -p /run/sshd
ssh-keygen -q -t ed25519 -N '' -f $1/host
ssh-keygen -q -t ed25519 -a 1 -N $4 -f $1/user
echo "[$3]:2222 $(cut -d' ' -f1,2 $1/host.pub)" >$1/known_hosts
cat >$1/config <<END
HostKey $1/host
AuthorizedKeysFile $1/user.pub
PermitRootLogin yes
PasswordAuthentication no
StrictModes no
Port 2222
ListenAddress $3
ForceCommand git-shell -c "\$SSH_ORIGINAL_COMMAND"
PidFile $1/pid
END
LD_LIBRARY_PATH=$(dirname $2/usr/lib/*/libwrap.so.0) $2/usr/sbin/sshd -f $1/config -E $1/log`

func (s *Server) startSSH(ctx context.Context, l *lab.Lab, ip string) (err error) {
	files, passphrase := filepath.Join(s.dir, "ssh"), string(s.Secret[delivery.SecretPassword])
	if _, err := l.Run(ctx, lab.Client, "sh", "-c", sshd, "sshd", files, filepath.Join(l.Bin, "sshd"), ip, passphrase); err != nil {
		return err
	}
	s.ssh = "ssh://root@" + net.JoinHostPort(ip, "2222")
	if s.Secret[delivery.SecretIdentity], err = os.ReadFile(filepath.Join(files, "user")); err != nil {
		return err
	}
	s.Secret[delivery.SecretKnownHosts], err = os.ReadFile(filepath.Join(files, "known_hosts"))
	return err
}
