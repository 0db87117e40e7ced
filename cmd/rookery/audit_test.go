package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

func TestAuditDefaults(t *testing.T) {
	log := filepath.Join(t.TempDir(), "audit.log")
	c := auditConfig{Log: log, MaxSize: 1, MaxFiles: 1}
	a, err := c.open()
	if err != nil {
		t.Fatal(err)
	}
	if !a.OmitComponents {
		t.Error("the cluster's own components are logged")
	}
	admin := user.DefaultInfo{Name: "admin", Groups: []string{"system:masters"}}
	node := user.DefaultInfo{Name: "system:node:h1", Groups: []string{"system:nodes"}}
	run := user.DefaultInfo{Name: "system:rookery-delivery", Groups: admin.Groups}
	operator := user.DefaultInfo{Name: "system:serviceaccount:kube-system:operator", Groups: []string{"system:serviceaccounts:kube-system"}}
	for _, tt := range []struct {
		who    user.DefaultInfo
		verb   string
		where  string
		logged bool
	}{
		{admin, "create", "deployments", true},
		{admin, "list", "deployments", false},
		{admin, "list", "secrets", true},
		{admin, "get", "pods/exec", true},
		{admin, "get", "pods/log", true},
		{admin, "get", "pods/portforward", true},
		{admin, "create", "serviceaccounts/token", true},
		{admin, "get", "nodes/metrics", false},
		{admin, "post", "/session", true},
		{admin, "post", "/session/oidc/answer", true},
		{admin, "get", "/rookery/v1/backup", true},
		{admin, "post", "/rookery/v1/tokens", true},
		{admin, "get", "/healthz", false},
		{node, "get", "/exec/default/web/web", true},
		{node, "get", "secrets", true},
		{run, "get", "secrets", false},
		{run, "patch", "secrets", true},
		{user.DefaultInfo{Name: run.Name}, "get", "secrets", true},
		{operator, "update", "deployments", true},
	} {
		resource, subresource, _ := strings.Cut(tt.where, "/")
		level := a.Policy.EvaluatePolicyRule(authorizer.AttributesRecord{
			User: &tt.who, Verb: tt.verb, Resource: resource, Subresource: subresource, Path: tt.where, ResourceRequest: resource != "",
		}).Level
		if (level != "None") != tt.logged {
			t.Errorf("%s %s %s: %s", tt.who.Name, tt.verb, tt.where, level)
		}
	}
}

func TestAuditRefusals(t *testing.T) {
	dir := t.TempDir()
	bad := filepath.Join(dir, "policy.yaml")
	if err := os.WriteFile(bad, []byte("kind: Nonsense"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, c := range map[string]auditConfig{
		"set audit-log too": {Policy: bad},
		"at least 1":        {Log: filepath.Join(dir, "a")},
		"policy.yaml":       {Log: filepath.Join(dir, "a"), Policy: bad, MaxSize: 1, MaxFiles: 1},
		"no such file":      {Log: filepath.Join(dir, "none", "a"), MaxSize: 1, MaxFiles: 1},
	} {
		if a, err := c.open(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, %v, want an error with %q", a, err, want)
		}
	}
	none := auditConfig{}
	if a, err := none.open(); a != nil || err != nil {
		t.Errorf("without an audit log: %v, %v", a, err)
	}
}
