package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/json"
	cdi "tags.cncf.io/container-device-interface/specs-go"
)

// RadioConfig is the opaque configuration of a claim or a DeviceClass.
type RadioConfig struct {
	metav1.TypeMeta `json:",inline"`
	Band            string `json:"band"`
}

// bandOf must agree with manifests/sharingaffinitydriver.yaml: the last configuration wins, and the default is uhf.
func bandOf(configs []resourceapi.DeviceAllocationConfiguration) (string, error) {
	band := ""
	for _, entry := range configs {
		if entry.Opaque.Driver != driverName {
			continue
		}
		// encoding/json would also accept "Band", which the extractor does not read.
		var config RadioConfig
		unknown, err := json.UnmarshalStrict(entry.Opaque.Parameters.Raw, &config)
		if err := errors.Join(append(unknown, err)...); err != nil {
			return "", fmt.Errorf("invalid RadioConfig: %w", err)
		}
		if config.APIVersion != driverName+"/v1" || config.Kind != "RadioConfig" {
			return "", fmt.Errorf("a configuration needs apiVersion %s/v1 and kind RadioConfig", driverName)
		}
		band = config.Band
	}
	return cmp.Or(band, "uhf"), nil
}

func prepare(claim *resourceapi.ResourceClaim) ([]kubeletplugin.Device, error) {
	inUse, err := bandsInUse()
	if err != nil {
		return nil, err
	}
	allocation, own := claim.Status.Allocation.Devices, bands{}
	spec := cdi.Spec{Version: "0.5.0", Kind: driverName + "/share"}
	var devices []kubeletplugin.Device
	for index, result := range allocation.Results {
		if result.Driver != driverName {
			continue
		}
		// For real hardware, add DeviceNodes and Mounts.
		edits := cdi.ContainerEdits{Env: []string{"RADIO_" + result.Device + "=admin"}}
		if !ptr.Deref(result.AdminAccess, false) {
			band, err := bandOf(resourceclaim.ConfigForResult(allocation.Config, result))
			if err != nil {
				return nil, err
			}
			// Other tenants can read the error, so it names no claim and no value.
			if current, used := inUse[result.Device]; used && current != band {
				return nil, fmt.Errorf("%s is in use with another band", result.Device)
			}
			inUse[result.Device], own[result.Device] = band, band
			edits.Env = []string{"RADIO_" + result.Device + "=" + band}
		}
		name := fmt.Sprintf("%s-%d", claim.UID, index)
		spec.Devices = append(spec.Devices, cdi.Device{Name: name, ContainerEdits: edits})
		devices = append(devices, kubeletplugin.Device{
			Requests: []string{result.Request}, PoolName: result.Pool, DeviceName: result.Device,
			ShareID: result.ShareID, CDIDeviceIDs: []string{spec.Kind + "=" + name},
		})
	}
	if err := writeJSON(checkpointFile(claim.UID), own); err != nil {
		return nil, err
	}
	// Tune each radio in `own` here, unless the hardware has its band already. A repeated call must also
	// get this far, because a reboot keeps the checkpoint, but resets hardware and CDI files.
	return devices, writeJSON(cdiFile(claim.UID), spec)
}

func (driver) PrepareResourceClaims(_ context.Context, claims []*resourceapi.ResourceClaim) (map[types.UID]kubeletplugin.PrepareResult, error) {
	results := map[types.UID]kubeletplugin.PrepareResult{}
	for _, claim := range claims {
		devices, err := prepare(claim)
		results[claim.UID] = kubeletplugin.PrepareResult{Devices: devices, Err: err}
	}
	return results, nil
}

func (driver) UnprepareResourceClaims(_ context.Context, claims []kubeletplugin.NamespacedObject) (map[types.UID]error, error) {
	results := map[types.UID]error{}
	for _, claim := range claims {
		results[claim.UID] = errors.Join(remove(cdiFile(claim.UID)), remove(checkpointFile(claim.UID)))
	}
	return results, nil
}
