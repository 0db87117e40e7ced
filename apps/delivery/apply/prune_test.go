package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func TestPruneKeepsData(t *testing.T) {
	t.Parallel()
	s := newSite(t, "prune")
	s.source.Namespace, s.source.Spec.SecretName = "prune", "login"
	stays := configMap("name: stays, namespace: prune-used", "")
	s.update(s.manifests(stays,
		`{apiVersion: v1, kind: Namespace, metadata: {name: prune-used}}`,
		`{apiVersion: v1, kind: Namespace, metadata: {name: prune-unused}}`,
		`{apiVersion: v1, kind: Secret, metadata: {name: login}}`,
		`{apiVersion: v1, kind: ServiceAccount, metadata: {name: prune}}`,
		`{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: own},
  roleRef: {kind: ClusterRole, name: admin}, subjects: [{kind: ServiceAccount, name: prune}]}`,
		configMap("name: goes", ""), configMap("name: grandparent", ""),
		configMap(`name: pinned, annotations: {delivery.rookery.io/prune: "false"}`, ""),
		claim("name: data", "1Gi"), claim(`name: cache, annotations: {delivery.rookery.io/prune: "true"}`, "1Gi"),
		workload("StatefulSet", "db", "db:1", `persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete},
  volumeClaimTemplates: [`+claim("name: d", "1Gi")+`],`)))
	const owned = "name: %s, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: %s, uid: %s}]"
	s.byHand(configMap(fmt.Sprintf(owned, "parent", "grandparent", s.uid(kindConfigMap, "grandparent")), ""))
	s.byHand(claim(fmt.Sprintf(owned, "child", "parent", s.uid(kindConfigMap, "parent")), "1Gi"))
	poll.Until(t, patience, "the StatefulSet has its claim", func() bool { return s.uid(kindClaim, "d-db-0") != nil })

	retained := s.update(s.manifests(stays))
	s.equal(retained, "[ConfigMap prune/grandparent ConfigMap prune/pinned Namespace prune-unused Namespace prune-used "+
		"PersistentVolumeClaim prune/data RoleBinding prune/own Secret prune/login ServiceAccount prune/prune StatefulSet prune/db]")
	s.equal(s.uid(kindConfigMap, "goes"), nil)
	poll.Until(t, patience, "the claim that asks for it is gone", func() bool { return s.uid(kindClaim, "cache") == nil })

	retained, err := s.Prune(t.Context(), retained, true)
	s.must(err)
	s.equal(retained, "[ConfigMap prune/pinned RoleBinding prune/own Secret prune/login ServiceAccount prune/prune "+
		"Namespace prune-used]")
	poll.Until(t, patience, "the data is gone", func() bool { return s.uid(kindClaim, "data") == nil })
}

func TestDataOutlastsAnUpdateThatMayBeUndone(t *testing.T) {
	t.Parallel()
	s := newSite(t, "undecided")
	s.update(s.manifests(claim(`name: cache, annotations: {delivery.rookery.io/prune: "true"}`, "1Gi")))
	s.source.Status.Update = &delivery.Update{Phase: delivery.Applying}
	s.equal(s.pruneAllBut(nil), "[PersistentVolumeClaim undecided/cache]")
}

func TestPruneKeepsWhatPodsNeed(t *testing.T) {
	t.Parallel()
	s := newSite(t, "needed")
	web := strings.Replace(workload("Deployment", "web", "web:1", ""), "containers:",
		"volumes: [{name: a, configMap: {name: conf}}, {name: b, persistentVolumeClaim: {claimName: data}}], containers:", 1)
	s.update(s.manifests(web, configMap("name: conf", ""), configMap("name: unused", ""), claim("name: data", "1Gi")))
	s.source.Status.Update = &delivery.Update{Phase: delivery.Applying}
	retained := s.pruneAllBut([]delivery.Item{s.item(kindDeployment, "web")})
	s.equal(retained, "[ConfigMap needed/conf PersistentVolumeClaim needed/data]")
	s.source.Status.Update = nil
	retained, err := s.Prune(t.Context(), retained, true)
	s.must(err)
	s.equal(retained, "[PersistentVolumeClaim needed/data]")
}

func TestAKindStaysWhileAReleaseHasIt(t *testing.T) {
	t.Parallel()
	s := newSite(t, "inside")
	contents := s.chart("shop", "", map[string]string{
		"templates/a.yaml": `{apiVersion: inside.example.com/v1, kind: Widget, metadata: {name: w}}`,
	})
	contents.Objects = s.manifests(definition("inside.example.com", "")).Objects
	s.update(contents)
	contents.Objects = nil
	retained, err := s.Prune(t.Context(), s.update(contents), true)
	s.must(err)
	s.equal(retained, "[CustomResourceDefinition widgets.inside.example.com]")
}
