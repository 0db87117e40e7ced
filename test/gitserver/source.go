package gitserver

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

const sourceManifest = `apiVersion: v1
kind: Namespace
metadata: {name: %[1]s}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: %[1]s, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: source-%[1]s}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: %[1]s, namespace: kube-system}]
---
apiVersion: v1
kind: Secret
metadata: {name: %[1]s, namespace: kube-system}
data: %[2]s
---
apiVersion: delivery.rookery.io/v1
kind: Source
metadata: {name: %[1]s, namespace: kube-system}
spec: %[3]s
`

// Source is the manifest of a Source in kube-system with the server's logins and an administrator's account, and of a
// namespace of the same name for its objects. Unless spec says otherwise, its interval and minReady are 1 s.
func (s *Server) Source(name string, spec delivery.Spec) (manifest string, err error) {
	spec.ServiceAccountName, spec.SecretName = cmp.Or(spec.ServiceAccountName, name), cmp.Or(spec.SecretName, name)
	spec.TargetNamespace = cmp.Or(spec.TargetNamespace, name)
	second := metav1.Duration{Duration: time.Second}
	spec.Interval, spec.MinReady = cmp.Or(spec.Interval, second), cmp.Or(spec.MinReady, &second)
	secret, err := json.Marshal(s.Secret)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(spec)
	return fmt.Sprintf(sourceManifest, name, secret, text), err
}
