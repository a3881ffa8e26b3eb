/* A stand-in for NVIDIA's management library: GPUS equal GPUs without MIG. Compile with -DGPUS=N.
 *
 * It has only the functions that NVIDIA's DRA driver calls for such GPUs. Any other call ends the driver.
 */
#include <stdio.h>
#include <string.h>

enum status { SUCCESS = 0, INVALID_ARGUMENT = 2, NOT_SUPPORTED = 3, NOT_FOUND = 6 };

/* The handle of a GPU is the address of its entry. */
static char gpus[GPUS];
typedef char *handle;

static enum status number(int *target, int value) {
    *target = value;
    return SUCCESS;
}

static enum status text(char *target, unsigned size, const char *value) {
    snprintf(target, size, "%s", value);
    return SUCCESS;
}

/* The system */

enum status nvmlInit(void) { return SUCCESS; }
enum status nvmlInitWithFlags(unsigned flags) { return SUCCESS; }
enum status nvmlShutdown(void) { return SUCCESS; }
const char *nvmlErrorString(enum status status) { return "refused by the stand-in for NVML"; }
enum status nvmlSystemGetDriverVersion(char *version, unsigned size) { return text(version, size, VERSION); }
enum status nvmlSystemGetCudaDriverVersion(int *version) { return number(version, 12080); }
enum status nvmlDeviceGetCount(int *count) { return number(count, GPUS); }

/* The names of a GPU */

enum status nvmlDeviceGetIndex(handle gpu, int *index) { return number(index, gpu - gpus); }
enum status nvmlDeviceGetMinorNumber(handle gpu, int *minor) { return number(minor, gpu - gpus); }

enum status nvmlDeviceGetUUID(handle gpu, char *uuid, unsigned size) {
    snprintf(uuid, size, "GPU-aaaaaaaa-bbbb-cccc-dddd-%012d", (int)(gpu - gpus));
    return SUCCESS;
}

enum status nvmlDeviceGetHandleByIndex(unsigned index, handle *gpu) {
    if (index >= GPUS) return INVALID_ARGUMENT;
    *gpu = gpus + index;
    return SUCCESS;
}

enum status nvmlDeviceGetHandleByUUID(const char *wanted, handle *gpu) {
    char uuid[64];
    for (*gpu = gpus; *gpu < gpus + GPUS; ++*gpu) {
        nvmlDeviceGetUUID(*gpu, uuid, sizeof uuid);
        if (strcmp(uuid, wanted) == 0) return SUCCESS;
    }
    return NOT_FOUND;
}

struct pci_info {
    char short_address[16];
    unsigned domain, bus, device, device_id, subsystem_id;
    char address[32];
};

/* The driver looks the address up in /sys. Machines do not have this domain. */
enum status nvmlDeviceGetPciInfo(handle gpu, struct pci_info *info) {
    memset(info, 0, sizeof *info);
    info->domain = 0xfffe;
    info->bus = (unsigned char)(gpu - gpus);
    sprintf(info->short_address, "FFFE:%02X:00.0", info->bus);
    sprintf(info->address, "0000FFFE:%02X:00.0", info->bus);
    return SUCCESS;
}

/* The model */

enum status nvmlDeviceGetName(handle gpu, char *name, unsigned size) { return text(name, size, "Simulated GPU"); }
enum status nvmlDeviceGetBrand(handle gpu, int *brand) { return number(brand, 2 /* Tesla */); }
enum status nvmlDeviceGetArchitecture(handle gpu, int *family) { return number(family, 7 /* Ampere */); }

enum status nvmlDeviceGetCudaComputeCapability(handle gpu, int *major, int *minor) {
    *major = 8;
    return number(minor, 6);
}

enum status nvmlDeviceGetMemoryInfo(handle gpu, unsigned long long total_free_used[3]) {
    total_free_used[0] = total_free_used[1] = 80ULL << 30;
    total_free_used[2] = 0;
    return SUCCESS;
}

enum status nvmlDeviceIsMigDeviceHandle(handle gpu, int *answer) { return number(answer, 0); }
enum status nvmlDeviceGetMigMode(handle gpu, int *current, int *pending) { return NOT_SUPPORTED; }
enum status nvmlDeviceGetGpuInstanceProfileInfo(handle gpu, int profile, void *info) { return NOT_SUPPORTED; }
