package daemon

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gitswarm/gitswarm/manager/status"
)

var (
	imageBytes    = figure("image_bytes", "Total size in bytes of the images on this node.")
	imagePressure = figure("image_disk_pressure", "1 while disk pressure causes unused images to be removed early.")
	imagesRemoved = figure("images_removed_total", "Total images removed from this node by garbage collection or a prune.")
	imageReceived = figure("image_received_bytes_total", "Total bytes of images that this node has pulled, by source: node or registry.", "source")
	imageCopies   = figure("image_copies", "Nodes that are up and keep a built or pushed image that a stack uses.", "stack", "image")
)

func collectImageCopies(to chan<- prometheus.Metric, page status.Status) {
	for _, image := range page.Images {
		to <- prometheus.MustNewConstMetric(imageCopies, prometheus.GaugeValue, float64(image.Copies), string(image.Stack), image.Image)
	}
}

// collectImages collects the disk usage of this node's images.
func (m meters) collectImages(ctx context.Context, to chan<- prometheus.Metric) {
	agent := m.daemon.currentAgent()
	if agent == nil {
		return
	}
	stats, err := agent.ImageStats(ctx)
	if err != nil {
		m.daemon.config.Log.Warn("failed to read image metrics", "err", err)
		return
	}
	pressure := 0.0
	if stats.DiskPressure {
		pressure = 1
	}
	to <- prometheus.MustNewConstMetric(imageBytes, prometheus.GaugeValue, float64(stats.Bytes))
	to <- prometheus.MustNewConstMetric(imagePressure, prometheus.GaugeValue, pressure)
	to <- prometheus.MustNewConstMetric(imagesRemoved, prometheus.CounterValue, float64(stats.Removed))
	to <- prometheus.MustNewConstMetric(imageReceived, prometheus.CounterValue, float64(stats.FromPeers), "node")
	to <- prometheus.MustNewConstMetric(imageReceived, prometheus.CounterValue, float64(stats.FromRegistries), "registry")
}
