package problems

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const (
	busybox = `image: "localhost/busybox:1"`
	sleeps  = busybox + `, command: [sleep, "99999"]`
)

// object is a document of a manifest. The namespace of "name" is default.
func object(apiVersion, kind, name, rest string) string {
	namespace, name, found := strings.Cut(name, "/")
	if !found {
		namespace, name = "default", namespace
	}
	name, meta, _ := strings.Cut(name, " ")
	return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {namespace: %s, name: %s, %s}, %s}\n", apiVersion, kind, namespace, name, meta, rest)
}

// annotated is the name of an object with an annotation.
func annotated(name, key, value string) string {
	return fmt.Sprintf("default/%s annotations: {%s: %q}", name, key, value)
}

func podSpec(container, rest string) string {
	return fmt.Sprintf("spec: {terminationGracePeriodSeconds: 0, containers: [{name: c, %s}], %s}", container, rest)
}

// workload has pods with the label app=NAME.
func workload(kind, name, spec, container, pod string) string {
	app := name[strings.Index(name, "/")+1:]
	return object("apps/v1", kind, name, fmt.Sprintf("spec: {selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}}, %s}, %s}",
		app, podSpec(container, pod), spec))
}

func deployment(name, container, pod string) string {
	return workload("Deployment", name, "", container, pod)
}

func jobSpec(container, pod string) string {
	return "spec: {backoffLimit: 0, template: {" + podSpec(container, "restartPolicy: Never, "+pod) + "}}"
}

// yearly is a CronJob that runs only when a test starts it.
func yearly(command string) string {
	job := jobSpec(fmt.Sprintf("%s, command: [%q]", busybox, command), "")
	return object("batch/v1", "CronJob", "yearly", `spec: {schedule: "@yearly", jobTemplate: {`+job+"}}")
}

func claim(name, class string) string {
	return object("v1", "PersistentVolumeClaim", name, "spec: {storageClassName: "+class+", accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}")
}

// withClaim is a claim that forgets its data when it is deleted, and a Deployment that mounts it.
func withClaim(name, annotations, container string) string {
	return claim(fmt.Sprintf(`default/%s annotations: {rookery.io/keep-deleted: "0s", %s}`, name, annotations), "replicated") +
		deployment(name, container+", volumeMounts: [{name: v, mountPath: /data}]", "volumes: [{name: v, persistentVolumeClaim: {claimName: "+name+"}}]")
}

// ingress leads to the API's Service unless it names another.
func ingress(name, service, spec string) string {
	host := strings.Fields(name[strings.Index(name, "/")+1:])[0]
	return object("networking.k8s.io/v1", "Ingress", name, fmt.Sprintf(
		"spec: {rules: [{host: %s.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: %s, port: {number: 443}}}}]}}], %s}", host, service, spec))
}

// certificate is a Secret with one of 90 days that ends after a time.
func certificate(t *testing.T, name string, left time.Duration) string {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	end := time.Now().Add(left)
	template := &x509.Certificate{DNSNames: []string{name + ".test"}, NotBefore: end.Add(-90 * 24 * time.Hour), NotAfter: end}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalECPrivateKey(key)
	must(t, err)
	return object("v1", "Secret", name, fmt.Sprintf("type: kubernetes.io/tls, stringData: {tls.crt: %q, tls.key: %q}",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private})))
}

func tls(name string) string {
	return fmt.Sprintf("tls: [{hosts: [%[1]s.test], secretName: %[1]s}]", name)
}

// runs runs command lines on h1, each until it succeeds.
func runs(lines ...string) func(*testing.T, *site) {
	return func(t *testing.T, s *site) {
		for _, line := range lines {
			labtest.Shows(t, s.Lab, labtest.Patience, "h1", line)
		}
	}
}

func objectFaults(t *testing.T) []fault {
	const day, gateways = 24 * time.Hour, "gateway.networking.k8s.io/v1"
	return []fault{
		// Workloads
		{id: "deployment/default/account", says: `serviceaccount "nobody" not found`,
			manifest: deployment("account", sleeps, "serviceAccountName: nobody"), mend: runs("rookery set serviceaccount deployment account default")},
		{id: "deployment/default/image", says: "localhost/none:1", manifest: deployment("image", `image: "localhost/none:1"`, ""),
			cure: deployment("image", sleeps, "")},
		{id: "deployment/default/crash", says: "pod crash-", manifest: deployment("crash", busybox+", command: [\"false\"]", "")},
		{id: "deployment/default/settings", says: `configmap "settings" not found`,
			manifest: deployment("settings", sleeps+", envFrom: [{configMapRef: {name: settings}}]", ""), cure: object("v1", "ConfigMap", "settings", "")},
		{id: "deployment/default/password", says: `secret "password" not found`,
			manifest: deployment("password", sleeps+", volumeMounts: [{name: v, mountPath: /v}]", "volumes: [{name: v, secret: {secretName: password}}]")},
		{id: "deployment/default/huge", says: "Insufficient memory", manifest: deployment("huge", sleeps+", resources: {requests: {memory: 9Ti}}", "")},
		{id: "deployment/default/probe", says: "Readiness probe failed", within: 5 * time.Minute,
			manifest: deployment("probe", sleeps+", readinessProbe: {periodSeconds: 5, failureThreshold: 1, tcpSocket: {port: 1}}", "")},
		{id: "deployment/quota/web", says: "exceeded quota", manifest: object("v1", "Namespace", "quota", "") +
			object("v1", "ResourceQuota", "quota/pods", `spec: {hard: {pods: "0"}}`),
			then: runs("rookery -n quota wait --for=jsonpath={.status.used.pods}=0 quota/pods", "rookery -n quota create deployment web --image=localhost/hello:1")},
		{id: "deployment/strict/web", says: "violates PodSecurity",
			manifest: object("v1", "Namespace", "default/strict labels: {pod-security.kubernetes.io/enforce: restricted}", "") + deployment("strict/web", sleeps, "")},
		{id: "deployment/default/update", says: "has 1 of 1 pods ready, and its rollout is not progressing", manifest: deployment("update", sleeps, ""),
			then: runs("rookery rollout status deployment/update", "rookery set image deployment/update c=localhost/none:2"), follow: "rollout undo"},
		{id: "statefulset/default/db", says: "StatefulSet default/db has 0 of 1", manifest: workload("StatefulSet", "db", "", sleeps, "priorityClassName: none")},
		{id: "daemonset/default/agent", says: "DaemonSet default/agent has 0 of 3", manifest: workload("DaemonSet", "agent", "", `image: "localhost/none:3"`, "")},
		{id: "pod/default/alone", says: "didn't match Pod's node affinity", manifest: object("v1", "Pod", "alone", podSpec(sleeps, "nodeSelector: {room: cellar}"))},
		{id: "pod/default/held/deleted", says: "example.com/hold", within: 2 * time.Minute,
			manifest: object("v1", "Pod", "default/held finalizers: [example.com/hold]", podSpec(sleeps, "")),
			then:     runs("rookery delete pod held --wait=false"), follow: "patch"},
		{id: "project/half/half/unfinished", says: "only partly deployed", within: 2 * time.Minute,
			manifest: object("v1", "Namespace", "half", "") + object("v1", "ConfigMap", "half/compose-project", "data: {project: half}") +
				object("v1", "Secret", "half/compose-files", `type: compose.rookery.io/files, data: {unfinished: ""}`),
			follow: "down"},
		{id: "job/default/fails", says: "backoff limit: c ended with exit code 1", follow: "delete",
			manifest: object("batch/v1", "Job", "fails", jobSpec(busybox+", command: [\"false\"]", ""))},
		{id: "job/default/refused", says: `serviceaccount "none" not found`, manifest: object("batch/v1", "Job", "refused", jobSpec(sleeps, "serviceAccountName: none"))},
		{id: "cronjob/default/dump", says: "that has failed", within: 2 * time.Minute,
			manifest: object("batch/v1", "CronJob", "dump", `spec: {schedule: "* * * * *", jobTemplate: {`+jobSpec(busybox+", command: [\"false\"]", "")+"}}"),
			cure:     object("batch/v1", "CronJob", "dump", `spec: {schedule: "* * * * *", jobTemplate: {`+jobSpec(busybox+", command: [\"true\"]", "")+"}}")},
		{id: "cronjob/default/yearly", says: "has a run, first, that has failed", manifest: yearly("false"),
			then: runs("rookery create job first --from=cronjob/yearly"), cure: yearly("true"), follow: "create job"},
		{id: "cronjob/default/forgets", says: "no successful run", within: 2 * time.Minute, manifest: object("batch/v1", "CronJob", "forgets",
			`spec: {schedule: "* * * * *", failedJobsHistoryLimit: 0, jobTemplate: {`+jobSpec(busybox+", command: [\"false\"]", "")+"}}")},
		{id: "cronjob/jobless/dump/schedule", says: "and has not run", within: 2 * time.Minute,
			manifest: object("v1", "Namespace", "jobless", "") + object("v1", "ResourceQuota", "jobless/jobs", `spec: {hard: {count/jobs.batch: "0"}}`) +
				object("batch/v1", "CronJob", "jobless/dump", `spec: {schedule: "* * * * *", jobTemplate: {`+jobSpec(sleeps, "")+"}}")},
		{id: "horizontalpodautoscaler/default/blind", says: "does not scale", within: 3 * time.Minute, manifest: object("autoscaling/v2", "HorizontalPodAutoscaler", "blind",
			"spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: none}}")},
		{id: "deployment/default/tight/survival", says: "no other machine has room for it", within: 5 * time.Minute,
			manifest: deployment("tight", sleeps+", resources: {limits: {example.com/tuner: 2}}", ""),
			then: runs(`rookery patch node h3 --subresource=status -p {"status":{"capacity":{"example.com/tuner":"1"}}}`,
				`rookery patch node h2 --subresource=status -p {"status":{"capacity":{"example.com/tuner":"2"}}}`),
			mend: runs(`rookery patch node h3 --subresource=status -p {"status":{"capacity":{"example.com/tuner":"2"}}}`, "rookery delete deployment tight")},

		// Addresses, routes and certificates
		{id: "service/default/typo", says: "app=wbe", manifest: object("v1", "Service", "typo", "spec: {selector: {app: wbe}, ports: [{port: 80}]}")},
		{id: "service/default/port", says: "the target port http",
			manifest: deployment("port", sleeps, "") + object("v1", "Service", "port", "spec: {selector: {app: port}, ports: [{port: 80, targetPort: http}]}")},
		{id: "service/default/lan/address", says: "has no address on the LAN: NoAddress", follow: "patch",
			manifest: object("v1", "Service", "lan", "spec: {type: LoadBalancer, loadBalancerIP: 10.77.0.99, ports: [{port: 80}]}")},
		{id: "ingress/default/nowhere/served", says: "Ingress default/nowhere", manifest: ingress("nowhere", "none", ""), cure: ingress("nowhere", "kubernetes", "")},
		{id: "ingress/default/class/served", says: "nginx-2", manifest: ingress("class", "kubernetes", "ingressClassName: nginx-2")},
		{id: "ingress/default/secret/served", says: "or the cluster's CA",
			manifest: ingress("secret", "kubernetes", tls("secret")), cure: certificate(t, "secret", 80*day)},
		{id: "ingress/default/login/served", says: "nobody is let in", manifest: ingress(
			"default/login annotations: {nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users}", "kubernetes", "")},
		{id: "ingress/default/acme/served", says: "no certificate by ACME", manifest: ingress(annotated("acme", "ingress.rookery.io/acme", "true"), "kubernetes", tls("acme"))},
		{id: "certificate/default/expired", says: "has expired",
			manifest: certificate(t, "expired", -day) + ingress("expired", "kubernetes", tls("expired")), cure: certificate(t, "expired", 80*day)},
		{id: "certificate/default/expires", says: "expires on", manifest: certificate(t, "expires", 3*day) + ingress("expires", "kubernetes", tls("expires"))},
		{id: "ingress/default/name/served", says: "is not for name.test", manifest: certificate(t, "other", 80*day) +
			ingress("name", "kubernetes", "tls: [{hosts: [name.test], secretName: other}]")},
		{id: "gateway/default/foreign", says: "Gateway default/foreign",
			manifest: object(gateways, "Gateway", "foreign", "spec: {gatewayClassName: none, listeners: [{name: http, port: 80, protocol: HTTP}]}")},
		{id: "httproute/default/orphan", says: "no Gateway has accepted it", manifest: object(gateways, "HTTPRoute", "orphan", "spec: {parentRefs: [{name: none}]}")},
		{id: "httproute/default/backend", says: "BackendNotFound",
			manifest: object(gateways, "Gateway", "edge", "spec: {gatewayClassName: rookery, listeners: [{name: http, port: 80, protocol: HTTP}]}") +
				object(gateways, "HTTPRoute", "backend", "spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: none, port: 80}]}]}")},
		{id: "apiservice/v1.example.com", says: "it is not Available", within: time.Minute, manifest: object("apiregistration.k8s.io/v1", "APIService", "v1.example.com",
			"spec: {group: example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, insecureSkipTLSVerify: true, service: {namespace: default, name: none}}")},

		// Storage
		{id: "claim/default/class", says: `"fast" not found`, manifest: claim("class", "fast")},
		{id: "volumesnapshot/default/nothing", says: "VolumeSnapshot default/nothing", within: 5 * time.Minute,
			manifest: object("snapshot.storage.k8s.io/v1", "VolumeSnapshot", "nothing", "spec: {source: {persistentVolumeClaimName: none}}")},
		{id: "claim/default/hourly/schedule", says: "gets no snapshots", within: time.Minute, manifest: withClaim("hourly", "rookery.io/snapshots: often", sleeps)},
		{id: "claim/default/lag/settings", says: "rookery.io/max-lag", within: time.Minute, manifest: withClaim("lag", "rookery.io/max-lag: little", sleeps)},
		{id: "volume/default/full/full", says: "% full", within: time.Minute,
			manifest: withClaim("full", "", busybox+`, command: [sh, -c, "dd if=/dev/urandom of=/data/x bs=1M count=60 conv=fsync; sleep 99999"]`),
			mend: func(t *testing.T, s *site) {
				s.Cure(t, "h1", "volume/default/full/full", "patch")
				runs("rookery delete deployment,pvc full")(t, s)
			}},
	}
}
