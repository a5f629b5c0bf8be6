//go:build browser

package browser

import (
	"bytes"
	"cmp"
	"image"
	"image/color"
	"image/png"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/chromedp/chromedp"
)

// screenshot saves a screenshot in the directory $SCREENSHOTS, if set.
func (v *visitor) screenshot(name string) {
	v.Helper()
	dir := os.Getenv("SCREENSHOTS")
	if dir == "" {
		return
	}
	v.do(setViewport(1360, 860, false))
	_, _ = chromedp.Run(v.ctx, chromedp.Evaluate[float64]( // charts resize in the next frame
		"new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))", chromedp.EvalAwaitPromise))
	data, err := chromedp.Run(v.ctx, chromedp.CaptureScreenshot())
	if err == nil {
		data, err = quantize(data)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), data, 0o644)
	}
	if err != nil {
		v.Error(err)
	}
	v.do(setViewport(1440, 900, false))
}

// quantize converts a PNG to a 256-color palette, which cuts it to about a third of its size. The
// UI uses only a few colors, plus their shades in antialiased text.
func quantize(data []byte) ([]byte, error) {
	shot, err := png.Decode(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	at := func(x, y int) color.Color { // merge indistinguishable shades
		r, g, b, _ := shot.At(x, y).RGBA()
		return color.RGBA{uint8(r>>8) | 3, uint8(g>>8) | 3, uint8(b>>8) | 3, 255}
	}
	counts := map[color.Color]int{}
	for y := range shot.Bounds().Dy() {
		for x := range shot.Bounds().Dx() {
			counts[at(x, y)]++
		}
	}
	colors := slices.SortedFunc(maps.Keys(counts), func(a, b color.Color) int { return cmp.Compare(counts[b], counts[a]) })
	paletted := image.NewPaletted(shot.Bounds(), color.Palette(colors[:min(len(colors), 256)]))
	nearest := map[color.Color]uint8{}
	for _, c := range colors {
		nearest[c] = uint8(paletted.Palette.Index(c))
	}
	for y := range shot.Bounds().Dy() {
		for x := range shot.Bounds().Dx() {
			paletted.SetColorIndex(x, y, nearest[at(x, y)])
		}
	}
	var buf bytes.Buffer
	err = (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&buf, paletted)
	return buf.Bytes(), err
}
