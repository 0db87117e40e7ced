package repo

import (
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// The labs run with users' defaults. A test that needs another value sets it itself.
func TestLabRunsWithUsersDefaults(t *testing.T) {
	const (
		ownFiles = "the hosts share one file system, so each has its own path"
		login    = "a login shell has it"
		sandbox  = "Podman's default fails without CAP_SYS_RESOURCE, systemd or unified control groups, as in CI"
		handler  = "a second OCI runtime, which only pods with its RuntimeClass use"
	)
	reasons := map[string]string{
		"config name":                    "it is the host's name, as by default",
		"config data-dir":                ownFiles,
		"config podman-socket":           ownFiles,
		"config load-balancer-addresses": "there is no default: they are the free addresses of the lab's LAN",
		"config runtime-handlers":        handler,
		"env PATH":                       login,
		"env HOME":                       login,
		"env LANG":                       login,
		"env TERM":                       login,
		"env XDG_CACHE_HOME":             "the embedded programs are unpacked once for all labs",
		"env KUBECONFIG":                 ownFiles,
		"env ROOKERY_CONFIG":             ownFiles,
		"env ROOKERY_POD_LOGS_DIR":       ownFiles,
		"env ROOKERY_TPM":                "the machine's TPM is not the host's",
		"env DBUS_SYSTEM_BUS_ADDRESS":    "the machine's logind is not the host's",
		"env CONTAINERS_CONF":            ownFiles,
		"env CONTAINERS_REGISTRIES_CONF": "the lab's registry has no TLS",
		"podman default_ulimits":         sandbox,
		"podman runtime":                 sandbox,
		"podman cgroup_manager":          sandbox,
		"podman events_logger":           sandbox,
		"podman pids_limit":              "a host that boots a system may lack the pids controller",
		"podman seccomp_profile":         "a short profile loads faster on few cores; benchmarks use Podman's own",
		"podman wrapped":                 handler,
	}
	set := lab.Settings()
	for _, name := range set {
		if reasons[name] == "" {
			t.Errorf("the lab sets %q for all hosts: set it in the tests that need it, or give the reason here", name)
		}
	}
	for name := range reasons {
		if !slices.Contains(set, name) {
			t.Errorf("the lab no longer sets %q: remove it here", name)
		}
	}
}
