package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"
)

const pluginDir = kubeletplugin.KubeletPluginsDir + "/" + driverName

// bands maps devices to their band. Each prepared claim has a checkpoint file with such a map.
type bands map[string]string

func checkpointFile(claim types.UID) string { return fmt.Sprintf("%s/%s.claim", pluginDir, claim) }
func cdiFile(claim types.UID) string {
	return fmt.Sprintf("/var/run/cdi/%s_%s.json", driverName, claim)
}

func bandsInUse() (bands, error) {
	entries, err := os.ReadDir(pluginDir)
	if err != nil {
		return nil, err
	}
	inUse := bands{}
	for _, entry := range entries {
		if filepath.Ext(entry.Name()) == ".claim" {
			data, err := os.ReadFile(filepath.Join(pluginDir, entry.Name()))
			// Unmarshal adds to the map.
			if err := errors.Join(err, json.Unmarshal(data, &inUse)); err != nil {
				return nil, fmt.Errorf("read checkpoint %s: %w", entry.Name(), err)
			}
		}
	}
	return inUse, nil
}

// writeJSON replaces a file in one step, so that a crash leaves no half of it.
func writeJSON(path string, value any) error {
	file, err := os.Create(path + ".tmp")
	if err != nil {
		return err
	}
	if err := errors.Join(json.NewEncoder(file).Encode(value), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	return syncParent(path)
}

// remove also succeeds without the file: the kubelet unprepares claims that were refused.
func remove(path string) error {
	return errors.Join(os.RemoveAll(path+".tmp"), os.RemoveAll(path), syncParent(path))
}

func syncParent(path string) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
