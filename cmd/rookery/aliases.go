package main

import (
	"context"
	"io"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/objects/alias"
)

// aliasPatience is how long a message waits for the aliases. It is right without them too.
const aliasPatience = 2 * time.Second

// aliasWriter shows claims by their aliases. It asks the cluster when it first meets a name that may have one.
type aliasWriter struct {
	to      io.Writer
	aliases alias.Set
}

// withAliases is for messages that are written whole. For a table, it goes before the tabwriter.
func withAliases(w io.Writer) io.Writer { return &aliasWriter{to: w} }

// aliased is [withAliases] for one message.
func aliased(text string) string { return new(aliasWriter).text(text) }

func (w *aliasWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, w.text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (w *aliasWriter) text(text string) string {
	if namespaces := alias.Mentions(text); w.aliases == nil && len(namespaces) > 0 {
		w.aliases = askAliases(namespaces)
	}
	return w.aliases.Text(text)
}

// askAliases returns those of all namespaces, or of some for a user who may not list all.
func askAliases(namespaces []string) alias.Set {
	api, err := dialAPI()
	if err != nil {
		return alias.Set{}
	}
	ctx, cancel := context.WithTimeout(context.Background(), aliasPatience) // also after Ctrl-C
	defer cancel()
	var all []alias.Claim
	for _, namespace := range slices.Compact(slices.Sorted(slices.Values(append(namespaces, "", contextNamespace())))) {
		list, err := api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
		if apierrors.IsForbidden(err) {
			continue
		}
		for i := 0; err == nil && i < len(list.Items); i++ {
			all = append(all, alias.Of(&list.Items[i]))
		}
		if namespace == "" {
			break
		}
	}
	return alias.NewSet(all)
}
