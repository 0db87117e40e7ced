package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// moveToFolder brings the volume of a live folder to the disk that the folder is on.
func moveToFolder(c *cobra.Command, namespace, name string, wait bool) error {
	ctx := c.Context()
	all, err := folder.Machine(dataDir()).List(ctx) // a tenant can have a claim state any path
	i := slices.IndexFunc(all, func(e folder.Entry) bool { return e.Namespace == namespace && e.Claim == name })
	if i < 0 {
		return errors.Join(errors.New("name either a peer or --pool. Only root on the peer of a live folder can leave out both"), err)
	}
	f := all[i]
	client, err := dialVolumes()
	if err != nil {
		return err
	}
	pv, err := claims.Volume(ctx, client.api, f.Namespace, f.Claim)
	if err != nil {
		return err
	}
	pool, err := folder.Machine(dataDir()).Pool(ctx, folder.PoolRequest{Path: f.Path, Add: true})
	switch {
	case err != nil:
		return fmt.Errorf("add a pool on the disk of %s: %w", f.Path, err)
	case pool.Unsuited != "":
		return fmt.Errorf("the volume stays where it is, because %s. --pool moves it to any pool", pool.Unsuited)
	case pool.Name == "":
		return moveToPool(c, f.Namespace, f.Claim, volume.DefaultPool, wait)
	case pool.New:
		fmt.Fprintf(c.OutOrStdout(), "The new pool %s is in %s. Leave that alone. %s.\n", pool.Name, pool.Dir, contents.MarkAdvice)
	}
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, volume.PreferredPoolAnnotation, pool.Name)
	claim, err := client.api.CoreV1().PersistentVolumeClaims(f.Namespace).Patch(ctx, f.Claim, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return err
	}
	_, err = claims.Annotate(ctx, client.api, pv.Name, func(*v1.PersistentVolume) (claims.Annotations, error) {
		return claims.Annotations{volume.PoolAnnotation: nil, volume.PreferredPoolAnnotation: &pool.Name}, nil
	})
	if here := folder.StatusOf(claim).Peer; err == nil && volume.Home(pv) != here {
		_, err = fmt.Fprintf(c.OutOrStdout(), "What %s has of the volume goes to pool %s. Its pods run on %s: "+
			"`rookery volumes move %s %[1]s` brings them here.\n", printable.Line(here), pool.Name, volume.Home(pv), alias.Name(claim))
		return err
	}
	if err != nil || !wait {
		return err
	}
	return awaitPool(c, client, f.Namespace, f.Claim, pool.Name)
}
