package delivery

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func object(t *testing.T, namespace, spec string) (out map[string]any) {
	t.Helper()
	text := fmt.Sprintf("{metadata: {namespace: %s}, spec: {serviceAccountName: site, %s}}", namespace, spec)
	if err := yaml.Unmarshal([]byte(text), &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestAdmit(t *testing.T) {
	const git = `git: {url: "https://example.com/site.git"}, `
	for spec, want := range map[string]string{
		git: "",
		git + `path: apps/shop, interval: 1s, minReady: 0s, window: "Sat,Sun 02:00-05:00 UTC"`: "",
		`git: {url: "git@example.com:ops/site.git", branch: main}`:                             "",
		`git: {url: "ssh://git@[fd00::1]:2222/site", tag: v1}`:                                 "",
		`git: {url: "https://ops@example.com:8443/a@b"}`:                                       "",
		`git: {url: "https://example.com:8443/a@b"}`:                                           "",
		`oci: {reference: "example.com/site:v1"}`:                                              "",
		`directory: {peer: h1, path: /srv/site}`:                                               "",
		`bundle: {}`:                                                                           "",

		`hold: x`:          "exactly one of",
		git + `bundle: {}`: "exactly one of",
		`git: {url: "https://ops:hunter2@example.com/site"}`:     "spec.git.url: Forbidden: it has a password",
		`git: {url: "https://ops:hunter2/x@example.com/site"}`:   "it has a password",
		`git: {url: "file:///srv/site"}`:                         "spec.git.url",
		`git: {url: /srv/site}`:                                  "spec.git.url",
		`git: {url: "https://example.com/a", branch: a, tag: b}`: "at most one of",
		`git: {url: "https://example.com/a", commit: 1a2b3c4}`:   "a whole hash",
		`oci: {reference: "oci://example.com/site"}`:             "without a scheme",
		`directory: {peer: h1, path: site}`:                      "absolute path",
		`directory: {peer: h1, path: /srv/..}`:                   "absolute path",
		`directory: {peer: "", path: /srv}`:                      "spec.directory.peer",
		git + `path: a/../..`:                                    "stays inside",
		git + `path: /etc`:                                       "stays inside",
		git + `interval: 500ms`:                                  "1s or more",
		git + `interval: 1y`:                                     "spec.interval",
		git + `timeout: -1m`:                                     "spec.timeout",
		git + `minReady: soon`:                                   "spec.minReady",
		git + `window: "Sat 02:00-05:00 Mars/Base"`:              "spec.window",
		git + `secretName: ../a`:                                 "spec.secretName",
		git + `targetNamespace: a.b`:                             "spec.targetNamespace",
		git + `variablesFrom: [{configMap: a, secret: b}]`:       "spec.variablesFrom[0]",
	} {
		got := ""
		if errs := Admit(object(t, SiteNamespace, spec), nil); len(errs) > 0 {
			got = errs.ToAggregate().Error()
		}
		if (got == "") != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %q, want %q", spec, got, want)
		}
	}
}

func TestOnlyTheSiteReadsDirectories(t *testing.T) {
	if errs := Admit(object(t, "shop", `directory: {peer: h1, path: /etc}`), nil); len(errs) != 1 {
		t.Errorf("got %v", errs)
	}
}

func TestAdmitChanges(t *testing.T) {
	for _, c := range []struct {
		old, new string
		refused  bool
	}{
		{`bundle: {serial: 7}`, `bundle: {serial: 8}`, false},
		{`bundle: {serial: 7}`, `bundle: {serial: 7}, hold: x`, false},
		{`bundle: {serial: 7}`, `bundle: {serial: 6}`, true},
		{`bundle: {serial: 7}`, `bundle: {}`, true},
		{`bundle: {}, interval: 1d`, `bundle: {}, interval: 1d`, false}, // its finalizers can still be removed
		{`bundle: {}, interval: 1d`, `bundle: {}, interval: 24h`, false},
	} {
		if errs := Admit(object(t, "shop", c.new), object(t, "shop", c.old)); len(errs) > 0 != c.refused {
			t.Errorf("from %s to %s: %v", c.old, c.new, errs)
		}
	}
}

func TestDaysAndWeeksAreStoredAsHours(t *testing.T) {
	got := object(t, "shop", `bundle: {}, interval: 1w, timeout: 1d12h, minReady: 90s`)
	want := object(t, "shop", `bundle: {}, interval: 168h0m0s, timeout: 36h0m0s, minReady: 90s`)
	Normalize(got)
	if errs := Admit(got, nil); len(errs) > 0 || fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, %v", got, errs)
	}
}
