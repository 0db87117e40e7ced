package ingress

import (
	"context"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/rundigitalplatform/rookery/network/ingress/annotations"
	"github.com/rundigitalplatform/rookery/network/ingress/gateway"
	"github.com/rundigitalplatform/rookery/network/ingress/hosts"
)

// problems are what the Ingresses ask for and do not get. peers is how many have a port open.
func (s *status) problems(ctx context.Context, all []*networkingv1.Ingress, holders *hosts.Holders, peers int) []problem {
	if len(all) == 0 {
		return nil
	}
	table, _, problems := tableOf(s.cfg, s.kinds, all, gateway.Result{}, holders, nil)
	if s.nobodyServes(peers) {
		for _, ing := range all {
			problems = append(problems, problem{ing, "no peer serves Ingresses: " +
				"their ports are turned off (ingress-http, ingress-https) or somebody else's, the peers' logs say which"})
		}
	}
	problems = append(problems, s.certificates(ctx, all)...)
	known := s.logins.read(ctx, s.cfg.Client, table.logins, func() { s.kick(nil) })
	for _, ing := range all {
		opts, _ := parseOptions(ing, options{}) // whose errors are among the problems already
		if p := known[opts.guard.login]; p != nil && p.err != nil {
			problems = append(problems, problem{ing, p.err.Error() + "; nobody is let in"})
		}
	}
	return problems
}

// remarks get an Event and are no fault.
func remarks(all []*networkingv1.Ingress) (out []Fault) {
	for _, ing := range all {
		if text := annotations.CertManager(ing.Annotations); text != "" {
			out = append(out, Fault{Object: referenceTo(ing), Message: text})
		}
	}
	return out
}
