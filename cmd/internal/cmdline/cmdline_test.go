package cmdline

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// With the argument "show", the test program prints what ps would show of it, and then its own arguments.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "show" {
		os.Exit(m.Run())
	}
	HideSecrets()
	seen, err := os.ReadFile("/proc/self/cmdline")
	if err != nil {
		panic(err)
	}
	_, args, _ := strings.Cut(strings.ReplaceAll(string(seen), "\x00", " "), " show ")
	fmt.Printf("%s\n%s", strings.TrimSpace(args), strings.Join(os.Args[2:], " "))
}

func TestOtherUsersSeeNoSecret(t *testing.T) {
	for given, want := range map[string]string{
		"up --join h1 --token rk1.abc -d":            "up --join h1 --token ******* -d",
		"up --token=rk1.a=c --name a":                "up --token=******* --name a",
		"create secret generic a --from-literal k=ä": "create secret generic a --from-literal ****",
		"up --backup-restic=rest:https://a:b@nas/r":  "up --backup-restic=rest:https://***@nas/r",
		"token create --token-file f https://h/a@b":  "token create --token-file f https://h/a@b",
		"up --token": "up --token",
	} {
		out, err := exec.CommandContext(t.Context(), os.Args[0], strings.Fields("show "+given)...).Output()
		if seen, own, _ := strings.Cut(string(out), "\n"); err != nil || seen != want || own != given {
			t.Errorf("%q: others see %q, and the program %q (%v)", given, seen, own, err)
		}
	}
}
