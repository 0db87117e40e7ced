package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// shop has a replicated volume whose files would not fit if holes and shared blocks were written out, a local one, and
// objects that cannot be created again as they were saved. A pod that finds its volume empty writes other data.
const shop = `apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {team: sales}}
---
apiVersion: v1
kind: Secret
metadata: {name: password, namespace: shop}
stringData: {word: swordfish}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: shop}
imagePullSecrets: [{name: registry}]
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {type: NodePort, selector: {app: db}, ports: [{port: 80, nodePort: 30777}]}
---
apiVersion: v1
kind: Service
metadata: {name: front, namespace: shop}
spec: {type: LoadBalancer, loadBalancerIP: 10.77.0.200, allocateLoadBalancerNodePorts: false, ports: [{port: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: front, namespace: shop}
spec:
  rules:
  - host: shop.example.com
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: front, port: {number: 8080}}}}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: pods, namespace: shop}
spec: {hard: {pods: "20"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: localhost/busybox:1
        imagePullPolicy: Never
        env: [{name: WORD, valueFrom: {secretKeyRef: {name: password, key: word}}}]
        command:
        - sh
        - -ec
        - |
          cd /data
          if [ ! -e done ]; then
            head -c 30000000 /dev/urandom >noise; sync
            for i in 1 2 3 4 5; do cp --reflink=auto noise clone$i; done
            echo data >sparse; truncate -s 500G sparse
            sync; touch done
          fi
          while :; do sleep 1; done
        readinessProbe: {exec: {command: [ls, /data/done]}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data, annotations: {rookery.io/synchronous: "false"}} # for the reflinks
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: cache, namespace: shop}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: web
    image: localhost/busybox:1
    imagePullPolicy: Never
    command: [sh, -c, "[ -e /data/done ] || { head -c 1000 /dev/urandom >/data/noise; touch /data/done; }; while :; do sleep 1; done"]
    readinessProbe: {exec: {command: [ls, /data/done]}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: cache}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: migrate, namespace: shop}
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{name: once, image: "localhost/busybox:1", imagePullPolicy: Never, command: ["true"]}]
`

// TestNamespaceComesBack deletes a namespace, and restores it into the cluster that goes on. The restore is interrupted once.
func TestNamespaceComesBack(t *testing.T) {
	labtest.Soak(t)
	//lint:ignore SA1019 users have such keys
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	saved, public, secret := t.TempDir(), written(t, "Public key: "+pair.Recipient().String()), written(t, pair.String())
	c := &labtest.Cluster{Lab: labtest.Start(t, "namespace", lab.Options{Peers: 2})}
	c.Sh(t, "h1", "rookery apply --server-side -f "+written(t, shop))
	before := shopData(t, c)
	c.Sh(t, "h1", "rookery -n shop wait --for=condition=Complete job/migrate --timeout=2m")
	has(t, c.Sh(t, "h2", "rookery backup save "+saved+" --volumes --key-file "+public),
		"encrypted with the age public key", "Verified: claim shop/data-db-0 (files: 8", "Not verified: that you have the secret key")
	files, err := filepath.Glob(filepath.Join(saved, "rookery-*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("there is %q, %v", files, err)
	}
	has(t, c.Sh(t, "h1", "rookery backup verify "+files[0]+" --key-file "+secret),
		"opened with the age secret key", "Verified: claim shop/cache")
	c.Refused(t, "h1", "rookery", "backup", "verify", partOf(t, files[0]), "--key-file", secret)
	restore := "rookery backup restore " + files[0] + " --key-file " + secret
	refused := func(flags string) string { return c.Refused(t, "h1", strings.Fields(restore+" "+flags)...) }
	oldVolume := c.Sh(t, "h1", "rookery -n shop get pvc data-db-0 -o jsonpath={.spec.volumeName}")

	has(t, refused("--claim shop/cache --yes"), "never overwritten", "--as cache-restored")
	c.Sh(t, "h1", "rookery delete namespace shop")
	c.Sh(t, "h1", "rookery create service nodeport other --tcp=80 --node-port=30777")
	c.Sh(t, "h1", "rookery create ingress other --rule=shop.example.com/*=other:80")
	c.Sh(t, "h1", "rookery create service loadbalancer next --tcp=8080")
	c.Sh(t, "h1", "rookery wait service/next --for=jsonpath={.status.loadBalancer.ingress[0].ip}=10.77.0.200 --timeout=1m")
	labtest.Shows(t, c.Lab, patience, "h1", "rookery -n kube-system get configmap rookery-hosts -o yaml", "shop.example.com default")
	has(t, refused("--volumes"), "nothing was restored", "--namespace NAMESPACE")
	has(t, refused("--namespace shop"), "Type yes", "nothing was changed")
	plan := c.Sh(t, "h1", restore+" --namespace shop --dry-run")
	t.Log(plan)
	has(t, plan, "create Namespace shop", "create PersistentVolumeClaim data-db-0", "skip Job migrate",
		"WARNING: Ingress front: the host shop.example.com belongs to the namespace default",
		"WARNING: Service front: the address 10.77.0.200 belongs to Service default/next now, so this one gets no address")
	c.Refused(t, "h1", "rookery", "get", "namespace", "shop")

	// Its output is closed while it fills the first volume, so the line about the second one kills it.
	has(t, c.Must(t, "h1", "sh", "-c", restore+" --namespace shop --yes | sed /^Filling/q"), "Filling")
	if pods := c.Sh(t, "h1", "rookery -n shop get pods,statefulsets -o name"); strings.Contains(pods, "/") {
		t.Errorf("before the volumes have their files there is %s", pods)
	}
	out := c.Must(t, "h2", "sh", "-c", "echo yes | "+restore+" -n shop")
	t.Log(out)
	has(t, out, "resume PersistentVolumeClaim", "Service db has another address or node port", "Namespace shop is restored")
	if after := shopData(t, c); after != before {
		labtest.Lost(t, "the shop had\n%s\nand has\n%s", before, after)
	}
	claim := c.Sh(t, "h1", "rookery -n shop get pvc data-db-0 -o jsonpath={.spec.volumeName},{.metadata.ownerReferences[0].uid}")
	if has(t, claim, c.Sh(t, "h1", "rookery -n shop get sts db -o jsonpath={.metadata.uid}")); strings.Contains(claim, oldVolume) {
		t.Errorf("the volume has the name of the deleted one: %s", claim)
	}
	has(t, c.Sh(t, "h1", "rookery -n shop get serviceaccount default -o yaml"), "name: registry")
	has(t, c.Sh(t, "h1", restore+" --namespace shop"), "Nothing is missing")
	first, _, _ := strings.Cut(shop, "---\napiVersion: apps")
	changed := strings.NewReplacer("swordfish", "x", "30777", "30778", `"20"`, `"30"`).Replace(first)
	c.Sh(t, "h1", "rookery apply --server-side -f "+written(t, changed)) // no field has another manager

	has(t, c.Sh(t, "h1", restore+" --claim shop/data-db-0 --as monday --peer h2 --yes"), "on h2", "Claim shop/monday is restored")
	defer labtest.NoRetry(t)
	labtest.HasData(t, c.Must(t, "h1", "sh", "-c", "rookery volumes export monday - -n shop | tar xO noise | md5sum"), strings.Fields(before)[0])
}

func written(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// has compares words, however many spaces are between them.
func has(t *testing.T, out string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), strings.TrimSpace(want)) {
			t.Errorf("%q is missing in\n%s", want, out)
		}
	}
}

// shopData is what the pods of the shop see, as soon as they are ready. It begins with the checksum of the database.
func shopData(t *testing.T, c *labtest.Cluster) (all string) {
	t.Helper()
	defer labtest.NoRetry(t)
	for _, pod := range [][2]string{{"db-0", "md5sum noise clone*; stat -c '%s %b' sparse; echo $WORD"}, {"web", "md5sum noise"}} {
		labtest.Shows(t, c.Lab, patience, "h1", "rookery -n shop wait --for=condition=Ready --timeout=20s pod/"+pod[0])
		all += c.Must(t, "h1", "rookery", "-n", "shop", "exec", pod[0], "--", "sh", "-ec", "cd /data; "+pod[1])
	}
	return all
}
