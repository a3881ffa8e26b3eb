// What differs between the releases of the libraries. All other sources are those of the folder above.

package main

import (
	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"
	dracel "k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"
)

// allocatorSlices are published slices as the allocator gets them: kube-scheduler's informer converts them.
func allocatorSlices(published []*resourceapi.ResourceSlice) []*draapi.ResourceSlice {
	converted := make([]*draapi.ResourceSlice, len(published))
	for i, slice := range published {
		converted[i] = &draapi.ResourceSlice{}
		if err := draapi.Convert_v1_ResourceSlice_To_api_ResourceSlice(slice, converted[i], nil); err != nil {
			panic(err)
		}
	}
	return converted
}

// selectorInput is a published device as selectors get it.
func selectorInput(driver string, device resourceapi.Device) dracel.Device {
	spec := resourceapi.ResourceSliceSpec{Driver: driver, Devices: []resourceapi.Device{device}}
	slice := allocatorSlices([]*resourceapi.ResourceSlice{{Spec: spec}})[0]
	converted := slice.Spec.Devices[0]
	return dracel.Device{
		Driver: driver, AllowMultipleAllocations: converted.AllowMultipleAllocations,
		Attributes: converted.Attributes, Capacity: converted.Capacity,
		LookupUniqueString: slice.LookupUniqueString,
	}
}

// takenDevices tells which devices are taken, by the scheduler's own code.
func takenDevices(claims []*resourceapi.ResourceClaim, features structured.Features) structured.AllocatedState {
	var state structured.AllocatedState
	allocations := func(yield func(*resourceapi.AllocationResult) bool) {
		for _, claim := range claims {
			if claim.Status.Allocation != nil && !yield(claim.Status.Allocation) {
				return
			}
		}
	}
	structured.AddToAllocatedState(&state, allocations, features)
	return state
}
