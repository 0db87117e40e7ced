package labtest

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Cure does what `rookery status` advises. It waits for a problem or remark with about as its ID or in its text, pastes
// the command of its cure that has verb into a shell on host, agrees if that asks, and waits until the problem is gone.
func (c *Cluster) Cure(t *testing.T, host, about, verb string) {
	t.Helper()
	quoted := regexp.MustCompile("`(rookery [^`]*" + regexp.QuoteMeta(verb) + "[^`]*)`")
	var command []string
	Eventually(t, Patience, func() error {
		cures, err := c.cures(t, host, about)
		if command = quoted.FindStringSubmatch(strings.Join(cures, "\n")); err == nil && command == nil {
			err = fmt.Errorf("no cure for %q has a command with %q: %q", about, verb, cures)
		}
		return err
	})
	t.Logf("%s# %s\n%s", host, command[1], c.Must(t, host, "sh", "-c", "echo y | "+command[1]))
	Eventually(t, Patience, func() error {
		cures, err := c.cures(t, host, about)
		if err == nil && len(cures) > 0 {
			err = fmt.Errorf("%s has not ended %q, whose cure is now %q", command[0], about, cures)
		}
		return err
	})
}

func (c *Cluster) cures(t *testing.T, host, about string) (all []string, err error) {
	var status struct {
		Problems, Remarks []struct{ ID, What, Do string }
	}
	data, err := c.On(t, host).Discovery().RESTClient().Get().AbsPath("/rookery/v1/status").DoRaw(t.Context())
	if err == nil {
		err = json.Unmarshal(data, &status)
	}
	for _, p := range slices.Concat(status.Problems, status.Remarks) {
		if p.ID == about || strings.Contains(p.What, about) {
			all = append(all, p.Do)
		}
	}
	return all, err
}
