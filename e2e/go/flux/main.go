// Applies or deletes the manifests on standard input with Flux's library, as kustomize-controller does for a
// Kustomization with prune: true.
//
// Usage: flux KUBECONFIG apply|delete
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	"github.com/fluxcd/pkg/ssa/normalize"
	"github.com/fluxcd/pkg/ssa/utils"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	group           = "kustomize.toolkit.fluxcd.io"
	name, namespace = "sharing-affinity", "flux-system"
)

func main() {
	if len(os.Args) != 3 || os.Args[1] == "" {
		fmt.Fprintln(os.Stderr, "usage: flux KUBECONFIG apply|delete")
		os.Exit(2)
	}
	if err := run(context.Background(), os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, kubeconfig, command string) error {
	manager, err := connect(kubeconfig)
	if err != nil {
		return err
	}
	objects, err := utils.ReadObjects(os.Stdin)
	if err != nil {
		return err
	}
	switch command {
	case "apply":
		if err = normalize.UnstructuredList(objects); err != nil {
			return err
		}
		manager.SetOwnerLabels(objects, name, namespace)
		_, err = manager.ApplyAllStaged(ctx, objects, ssa.DefaultApplyOptions())
	case "delete":
		options := ssa.DefaultDeleteOptions()
		options.Inclusions = manager.GetOwnerLabels(name, namespace)
		options.Exclusions = map[string]string{group + "/prune": "disabled"}
		_, err = manager.DeleteAll(ctx, objects, options)
	default:
		err = fmt.Errorf("unknown command %q", command)
	}
	return err
}

func connect(kubeconfig string) (*ssa.ResourceManager, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	config.QPS = -1
	cluster, err := client.New(config, client.Options{})
	if err != nil {
		return nil, err
	}
	poller := polling.NewStatusPoller(cluster, cluster.RESTMapper(), polling.Options{})
	return ssa.NewResourceManager(cluster, poller, ssa.Owner{Field: "kustomize-controller", Group: group}), nil
}
