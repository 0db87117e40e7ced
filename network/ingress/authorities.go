package ingress

import (
	"context"
	"crypto/x509"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// authorities are the CA certificates in the cluster's ConfigMaps. The zero value follows none yet. It is for one goroutine.
type authorities struct {
	kept cache.Indexer // nil: none is followed
}

const authorityKey = "ca.crt"

// follow keeps them until ctx ends, and calls changed when one does. Once is enough.
func (a *authorities) follow(ctx context.Context, client kubernetes.Interface, changed func()) {
	if a.kept != nil {
		return
	}
	slim := func(obj any) (any, error) {
		m, ok := obj.(*corev1.ConfigMap)
		if !ok {
			return obj, nil
		}
		out := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: m.Namespace, Name: m.Name, UID: m.UID, ResourceVersion: m.ResourceVersion}}
		if ca := m.Data[authorityKey]; ca != "" {
			out.Data = map[string]string{authorityKey: ca}
		}
		return out, nil
	}
	a.kept = keep(ctx, client, changed, func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Core().V1().ConfigMaps().Informer()
	}, informers.WithTransform(slim))
}

// read returns those of a ConfigMap, in PEM.
func (a *authorities) read(namespace, name string) (string, error) {
	var m *corev1.ConfigMap
	if a.kept != nil {
		if obj, found, err := a.kept.GetByKey(namespace + "/" + name); err == nil && found {
			m, _ = obj.(*corev1.ConfigMap)
		}
	}
	if m == nil {
		return "", fmt.Errorf("there is no ConfigMap %s/%s", namespace, name)
	}
	ca := m.Data[authorityKey]
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(ca)) {
		return "", fmt.Errorf("the ConfigMap %s/%s has no certificate in %s", namespace, name, authorityKey)
	}
	return ca, nil
}
