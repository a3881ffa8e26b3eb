// Command radio-driver is a DRA driver for radios that pods can share if they use the same band.
// Nothing in this file is special to sharing affinity: it registers with the kubelet, and publishes devices.
package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceslice"
	"k8s.io/klog/v2"
)

const driverName = "radio.example.com"

// driver keeps nothing in memory, so a restart loses nothing. kubeletplugin makes one call at a time.
type driver struct{}

func main() {
	if err := run(os.Getenv("NODE_NAME")); err != nil {
		klog.Exit(err)
	}
}

func run(node string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	config, err := rest.InClusterConfig()
	if err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	helper, err := kubeletplugin.Start(ctx, driver{},
		kubeletplugin.DriverName(driverName), kubeletplugin.NodeName(node), kubeletplugin.KubeClient(client))
	if err != nil {
		return err
	}
	defer helper.Stop()
	devices := []resourceapi.Device{radio("radio0"), radio("radio1")}
	pools := map[string]resourceslice.Pool{node: {Slices: []resourceslice.Slice{{Devices: devices}}}}
	if err := helper.PublishResources(ctx, resourceslice.DriverResources{Pools: pools}); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func radio(name string) resourceapi.Device {
	one := resource.MustParse("1")
	// Without a default, a claim that names no amount takes all slots.
	policy := resourceapi.CapacityRequestPolicy{
		Default:    &one,
		ValidRange: &resourceapi.CapacityRequestPolicyRange{Min: &one, Step: &one},
	}
	return resourceapi.Device{
		Name:                     name,
		AllowMultipleAllocations: new(true),
		Attributes:               map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"name": {StringValue: &name}},
		Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{
			"slots": {Value: resource.MustParse("8"), RequestPolicy: &policy},
		},
	}
}

func (driver) HandleError(_ context.Context, err error, message string) {
	klog.ErrorS(err, message)
	if !errors.Is(err, kubeletplugin.ErrRecoverable) {
		klog.FlushAndExit(klog.ExitFlushTimeout, 1)
	}
}

func (driver) WatchHealthStatus(context.Context, chan<- kubeletplugin.DeviceHealthReport) error {
	return kubeletplugin.ErrHealthNotSupported
}
