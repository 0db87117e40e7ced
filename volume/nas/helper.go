package nas

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// login is what an SMB server is told. The zero value is a guest.
type login struct{ user, domain, password string }

// loginOf reads a Secret with the keys of csi-driver-smb. Its errors never have a value.
func loginOf(secret *v1.Secret) (login, error) {
	// A file or `echo` adds a line feed, and no password ends with one.
	get := func(key string) string { return strings.TrimRight(string(secret.Data[key]), "\r\n") }
	l := login{get("username"), get("domain"), get("password")}
	if domain, user, both := strings.Cut(l.user, `\`); both && l.domain == "" {
		l.domain, l.user = domain, user
	}
	name := secret.Namespace + "/" + secret.Name
	switch _, has := secret.Data["password"]; {
	case l.user == "" || !has:
		return login{}, fmt.Errorf("the Secret %s needs the keys username and password", name)
	case strings.ContainsAny(l.user+l.domain, ",%\n\x00") || strings.ContainsAny(l.password, "\n\x00"):
		return login{}, fmt.Errorf("the Secret %s has a line break in a value, or a comma or %% in username or domain, "+
			"which mount.cifs cannot take: correct it", name)
	}
	return l, nil
}

// helper is the name of the program that mounts the share, and the Debian package that has it.
func (s Share) helper() (program, pkg string) {
	if s.Driver == SMB {
		return "mount.cifs", "cifs-utils"
	}
	return "mount.nfs", "nfs-common"
}

// arguments are those of the helper. They never have the password.
func (s Share) arguments(dir string, l login) []string {
	// Some are for mount(8) alone. With bg, mount.nfs would report success before anything is mounted.
	options := slices.DeleteFunc(strings.Split(strings.Join(s.Options, ","), ","), func(option string) bool {
		return slices.Contains([]string{"", "defaults", "_netdev", "nofail", "bg"}, option) || strings.HasPrefix(option, "x-") ||
			option == "guest" && l.user != ""
	})
	switch {
	case s.Driver == NFS && !s.has("retry"):
		options = append(options, "retry=0") // the caller tries again, and tells why meanwhile
	case s.Driver == SMB && l.user == "":
		options = append(options, "guest")
	case s.Driver == SMB:
		if options = append(options, "username="+l.user); l.domain != "" {
			options = append(options, "domain="+l.domain)
		}
	}
	// The kernel reads the login in its default character set, which may be Latin-1.
	foreign := strings.ContainsFunc(l.user+l.domain+l.password+s.String(), func(c rune) bool { return c > unicode.MaxASCII })
	if s.Driver == SMB && foreign && !s.has("iocharset") {
		options = append(options, "iocharset=utf8")
	}
	return []string{s.String(), dir, "-n", "-o", strings.Join(options, ",")}
}

// run mounts the share at dir. The helper is killed when ctx ends, or the daemon does; run returns when it is gone.
func (s Share) run(ctx context.Context, dir string, l login) error {
	program, pkg := s.helper()
	path, err := exec.LookPath(program)
	if err != nil {
		if path, err = exec.LookPath("/sbin/" + program); err != nil { // where mount(8) looks
			return fmt.Errorf("this machine has no %s: install it (apt install %s)", program, pkg)
		}
	}
	cmd := exec.CommandContext(ctx, path, s.arguments(dir, l)...)
	// The password goes through a pipe. mount.cifs would prefer USER and PASSWD of the daemon's environment.
	cmd.Env, cmd.Stdin = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "PASSWD_FD=0"}, strings.NewReader(l.password)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = time.Second // rpc.statd, which mount.nfs may start, keeps the output open
	runtime.LockOSThread()      // Pdeathsig is sent when this thread ends
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	switch {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return errHung
	}
	out, _, _ = bytes.Cut(out, []byte("Refer to the mount.cifs(8)"))
	said := printable.Line(strings.Join(strings.Fields(string(out)), " "))
	if said == "" {
		said = program + ": " + err.Error()
	}
	return fmt.Errorf("%s: %s", strings.TrimSuffix(said, "."), s.cure(said))
}

const checkServer = "check that the server is on, and that this machine reaches it"

// cure says what to do about a helper's failure. Its exit code is the same for all, so only its words tell.
func (s Share) cure(said string) string {
	says := func(oneOf ...string) bool {
		return slices.ContainsFunc(oneOf, func(words string) bool { return strings.Contains(strings.ToLower(said), words) })
	}
	switch program, _ := s.helper(); {
	case says("no such device", "not supported by the system", "unknown filesystem"):
		return fmt.Sprintf("this machine's kernel lacks the module %s: install the kernel's modules, "+
			"and reboot if the kernel was upgraded", strings.TrimPrefix(program, "mount."))
	case says("error(79)"):
		return "this machine's kernel lacks the module of the iocharset, such as nls_utf8: install the kernel's modules"
	case says("no such file") && s.Dir != "":
		return fmt.Sprintf("check that the NAS has mounted its disk, and that %s exists and has the directory %s. "+
			"If that is lost, put it back: it is never replaced by an empty one", s.Root(), s.Dir)
	case says("no such file"):
		return "check the name of the share, and that the NAS has mounted its disk"
	case says("denied", "not permitted") && s.Driver == NFS:
		return "check the path, and that the server exports it to this machine's address"
	case says("denied") && s.Secret == nil:
		return "the share admits no guests: name a Secret with username and password"
	case says("denied", "key has"):
		return fmt.Sprintf("check username and password in the Secret %s, and that this user may open the share", s.secretName())
	case says("resolve"):
		return "check the server's name: it is resolved by the machine, not by the cluster's DNS"
	case says("refused", "timed out", "no route", "unreachable", "could not connect", "host is down", "in progress"):
		return checkServer
	}
	return "check the mount options, such as vers; `dmesg` on this machine may say more"
}

func (s Share) secretName() string {
	if s.Secret == nil {
		return "(none is named)"
	}
	return s.Secret.Namespace + "/" + s.Secret.Name
}
