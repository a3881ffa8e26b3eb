// Package nvfm lets NVIDIA's DRA driver compile without NVIDIA's library for the Fabric Manager. It does nothing.
//
// The driver reaches this package only with the feature gate FabricManagerPartitioning, which no test sets.
package nvfm

// New is the only way into the library, so a test cannot pass with an answer of the placeholder.
func New(...LibraryOption) Interface { panic("go-nvfm is a placeholder in this build") }

type option struct{}
type LibraryOption = option
type ConnectOption = option

func ignore[T any](T) option { return option{} }

var WithLibraryPath, WithUnixSocket, WithAddress = ignore[string], ignore[string], ignore[string]
var WithTimeoutMs = ignore[uint32]

type Return int

const SUCCESS Return = 0

func (Return) String() string { return "placeholder" }

type Interface interface {
	Connect(...ConnectOption) (Handle, Return)
	Init() Return
	Shutdown() Return
}

type Handle interface {
	ActivateFabricPartition(FabricPartitionId) Return
	DeactivateFabricPartition(FabricPartitionId) Return
	Disconnect() Return
	GetSupportedFabricPartitions() (FabricPartitionList, Return)
}

type FabricPartitionId = uint32

type FabricPartitionList struct {
	PartitionInfo []partition
	NumPartitions uint32
}

type partition struct {
	GpuInfo                        []gpu
	IsActive, NumGpus, PartitionId uint32
}

type gpu struct {
	PciBusId, Uuid                                                     []int8
	MaxNumNvLinks, NumNvLinksAvailable, NvlinkLineRateMBps, PhysicalId uint32
}
