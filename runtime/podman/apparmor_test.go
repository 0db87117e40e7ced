package podman

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/runtime"
)

func TestWhoGetsOurProfile(t *testing.T) {
	const debian13 = "containers-default-0.62.2 (enforce)\ncrun (unconfined)\n"
	for _, tt := range []struct {
		name, loaded, conf string
		asks               runtime.Security
		fails              error
		want               string
	}{
		{name: "without AppArmor"},
		{name: "crun has no profile", loaded: "containers-default-0.50.1 (enforce)\n"},
		{name: "Debian 13", loaded: debian13, conf: "#apparmor_profile = \"mine\"\n", want: ownProfile},
		{name: "the pod names one", loaded: debian13, asks: runtime.Security{AppArmor: "unconfined"}, want: "unconfined"},
		{name: "privileged", loaded: debian13, asks: runtime.Security{Privileged: true}},
		{name: "the machine names one", loaded: debian13, conf: "[containers]\napparmor_profile = \"mine\"\n"},
		{name: "it cannot be loaded", loaded: debian13, fails: errors.New("no parser")},
	} {
		root, loads := t.TempDir(), 0
		list := root + "/sys/kernel/security/apparmor/profiles"
		write(t, list, tt.loaded)
		write(t, root+"/etc/containers/containers.conf", tt.conf)
		r := &Runtime{appArmor: appArmor{root: root, load: func(context.Context) error {
			loads++
			write(t, list, tt.loaded+ownProfile+" (enforce)\n")
			return tt.fails
		}}}
		for n := range 3 {
			if n == 2 {
				write(t, list, tt.loaded) // somebody has unloaded it
			}
			c := tt.asks
			if r.appArmor.confine(t.Context(), &c); c.AppArmor != tt.want || !errors.Is(r.ProfileErr(), tt.fails) {
				t.Errorf("%s: %q, %v", tt.name, c.AppArmor, r.ProfileErr())
			}
		}
		if tt.want == ownProfile && loads != 2 {
			t.Errorf("%s: loaded %d times", tt.name, loads)
		}
	}
}

func TestTheProfileSuitsNewKernels(t *testing.T) {
	if abi := strings.Index(ownProfileText, "\nabi <abi/3.0>,\n"); abi < 0 || abi > strings.Index(ownProfileText, "\n#include") {
		t.Error("the profile does not pin its ABI before the includes")
	}
	for _, rule := range []string{"signal (send,receive) peer=", "ptrace (trace,read) peer="} {
		_, rest, _ := strings.Cut(ownProfileText, rule)
		glob, _, _ := strings.Cut(rest, ",\n")
		peers := regexp.MustCompile("^" + strings.NewReplacer("{", "(", "}", ")", ",", "|", "**", ".*").Replace(glob) + "$")
		for label, want := range map[string]bool{
			"rookery-default": true, "crun//&rookery-default": true, "rookery-default//&unconfined": true,
			"crun//&rookery-default//&unconfined": true, "rookery-default//&runc": true,
			"unconfined": false, "crun//&unconfined": false, "rookery-default-2": false, "not-rookery-default": false,
		} {
			if peers.MatchString(label) != want {
				t.Errorf("%s%s matches %s: %t", rule, glob, label, !want)
			}
		}
	}
}
