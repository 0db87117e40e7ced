package main

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
	auditinternal "k8s.io/apiserver/pkg/apis/audit"
	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
	"k8s.io/apiserver/pkg/audit/policy"
	auditlog "k8s.io/apiserver/plugin/pkg/audit/log"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/apiserver"
)

// auditChanges is the policy without --audit-policy: who changes something, and who gets Secrets, credentials or what
// is in pods and volumes, but no contents. Of /rookery/v1 it is asked only about such requests (package peer/routes/access).
const auditChanges = `
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: None # each run of a Source reads its login and its revision; an idle site writes nothing
  users: [` + delivery.JobUser + `]
  userGroups: ["system:masters"]
  verbs: [get, list]
  resources: [{group: "", resources: [secrets]}]
- level: Metadata
  resources:
  - group: ""
    resources: [secrets, pods/exec, pods/attach, pods/portforward, pods/log, pods/top, pods/proxy, services/proxy, nodes/proxy, nodes/log]
- {level: Metadata, nonResourceURLs: ["/rookery/*", "/agent/*", "/exec*", "/attach*", "/portForward*", "/containerLogs*"]}
- {level: None, verbs: [get, head, options, list, watch]}
- {level: None, nonResourceURLs: ["/session/oidc"]} # only the beginning of a sign-in
- {level: None, resources: [{group: authorization.k8s.io}, {group: authentication.k8s.io}, {group: "", resources: [events]}, {group: events.k8s.io}]}
- {level: None, userGroups: ["system:serviceaccounts:kube-system"], verbs: [update], resources: [{group: coordination.k8s.io}]}
- {level: Metadata}
`

// auditConfig is where is written down who changed what.
type auditConfig struct {
	Log      string
	Policy   string
	MaxSize  int // MB
	MaxFiles int
}

func (c *auditConfig) flags(f *pflag.FlagSet) {
	f.StringVar(&c.Log, "audit-log", "", "file to write down in who changed what through the API (default: none)")
	f.StringVar(&c.Policy, "audit-policy", "", "file with an audit.k8s.io/v1 Policy (default: changes, and access to Secrets, pods and volumes, without contents)")
	f.IntVar(&c.MaxSize, "audit-max-size", 10, "MB of the audit log before it is rotated")
	f.IntVar(&c.MaxFiles, "audit-max-files", 5, "rotated audit logs that are kept")
}

// rules is the policy that the configuration asks for; nil: there is no audit log.
func (c *auditConfig) rules() (*auditinternal.Policy, error) {
	if c.Log == "" {
		if c.Policy != "" {
			return nil, errors.New("audit-policy has no effect without a log file: set audit-log too")
		}
		return nil, nil
	}
	if c.MaxSize < 1 || c.MaxFiles < 1 {
		return nil, errors.New("audit-max-size and audit-max-files must be at least 1")
	}
	var rules *auditinternal.Policy
	var err error
	if c.Policy == "" {
		rules, err = policy.LoadPolicyFromBytes([]byte(auditChanges))
	} else {
		rules, err = policy.LoadPolicyFromFile(c.Policy)
	}
	if err != nil {
		return nil, fmt.Errorf("audit-policy %s: %w", c.Policy, err)
	}
	return rules, nil
}

// open is the audit log that the configuration asks for; nil: none.
func (c *auditConfig) open() (*apiserver.Audit, error) {
	rules, err := c.rules()
	if rules == nil {
		return nil, err
	}
	out, err := rotated("audit-log", c.Log, c.MaxSize, c.MaxFiles)
	if err != nil {
		return nil, err
	}
	return &apiserver.Audit{
		Policy:  policy.NewPolicyRuleEvaluator(rules),
		Backend: auditlog.NewBackend(out, auditlog.FormatJson, auditv1.SchemeGroupVersion),

		OmitComponents: c.Policy == "", // they write all the time
	}, nil
}
