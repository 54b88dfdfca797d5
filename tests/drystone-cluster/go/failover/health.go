//go:build linux

package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"drystone/load/internal/harness"
)

// repairLevel is the feature level of fast elections and repairs.
const repairLevel = 4

// sound fails unless the member serves and reports no damage.
func sound(m *harness.Member) error {
	if _, err := get(m, "/health"); err != nil || m.Program != *drystone {
		return err
	}
	metrics, err := get(m, "/metrics")
	for line := range strings.Lines(metrics) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		value, _ := strconv.ParseFloat(text, 64)
		switch name {
		case "drystone_feature_level":
			if value < repairLevel {
				return fmt.Errorf("%s: feature level %s", m.Dir, text)
			}
		case "drystone_log_damaged", "drystone_digest_set_aside":
			if value != 0 {
				return fmt.Errorf("%s: %s is %s", m.Dir, name, text)
			}
		}
	}
	return err
}

func get(m *harness.Member, path string) (string, error) {
	response, err := (&http.Client{Timeout: 2 * time.Second}).Get(m.ClientURL + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s answers %s", m.Dir, path, body)
	}
	return string(body), err
}
