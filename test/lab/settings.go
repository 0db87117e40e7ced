package lab

import (
	"fmt"
	"strings"
)

// Settings names all that a lab without options sets for each peer: the keys of its configuration as "config KEY", its
// variables as "env NAME", and Podman's keys as "podman KEY". A test at the root holds each to a reason.
func Settings() (all []string) {
	l, h := &Lab{}, host("h1", 1, true, false)
	add := func(kind, separator string, lines []string) {
		for _, line := range lines {
			if key, _, is := strings.Cut(line, separator); is {
				all = append(all, kind+" "+strings.TrimSpace(key))
			}
		}
	}
	add("config", ":", strings.Split(l.config(h), "\n"))
	add("env", "=", l.env(h.Name))
	add("podman", "=", strings.Split(fmt.Sprintf(containersConf, "", l.seccompSetting(""))+systemConf, "\n"))
	return all
}
