package main

import (
	"bytes"
	"fmt"
	"image/color"
	"time"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

var (
	podColor     = color.Gray{Y: 0xcc}
	runningColor = color.RGBA{R: 0x00, G: 0x72, B: 0xb2, A: 0xff}
	killedColor  = color.RGBA{R: 0xe6, G: 0x9f, B: 0x00, A: 0xff}
)

// plot draws the pods and executions of each system over time, as an SVG. Its background is opaque,
// so that it is readable on light and dark pages.
func (r *record) plot() ([]byte, error) {
	plot.DefaultFont = font.Font{Typeface: "Liberation", Variant: "Sans"}
	var panels [][]*plot.Plot
	top := 0.0
	for _, h := range r.Systems {
		p := r.panel(h)
		panels, top = append(panels, []*plot.Plot{p}), max(top, p.Y.Max)
	}
	for _, row := range panels {
		row[0].Y.Max = top
		row[0].Add(marker(r.Trace.Rollout, top), marker(r.Trace.Drain, top))
	}
	panels[len(panels)-1][0].X.Label.Text = fmt.Sprintf("Seconds. Dashed: the rollout at %.0f s and the node drain at %.0f s.",
		r.Trace.Rollout.Seconds(), r.Trace.Drain.Seconds())

	const width, panelHeight, margin, legendWidth = 640, 115, 12, 170
	svg := vgsvg.New(width, vg.Length(len(panels))*panelHeight+4*margin)
	canvas := draw.New(svg)
	canvas.SetColor(color.White)
	canvas.Fill(canvas.Rectangle.Path())
	tiles := draw.Tiles{Rows: len(panels), Cols: 1, PadTop: 3 * margin, PadBottom: margin, PadLeft: margin, PadRight: margin, PadY: margin / 2}
	for i, row := range plot.Align(panels, tiles, canvas) {
		panels[i][0].Draw(row[0])
	}
	for i, entry := range []struct {
		text  string
		color color.Color
	}{{"Running a job", runningColor}, {"Running, later killed", killedColor}, {"Starting, idle or stopping", podColor}} {
		legend := plot.NewLegend()
		legend.Top, legend.Left, legend.XOffs, legend.YOffs = true, true, 5*margin+vg.Length(i)*legendWidth, -margin
		legend.Add(" "+entry.text, &plotter.Line{FillColor: entry.color})
		legend.Draw(canvas)
	}
	var out bytes.Buffer
	_, err := svg.WriteTo(&out)
	return out.Bytes(), err
}

func (r *record) panel(h *history) *plot.Plot {
	completed := &history{}
	for _, e := range h.Executions {
		if e.Completed {
			completed.Executions = append(completed.Executions, e)
		}
	}
	p := plot.New()
	p.Title.Text, p.Y.Label.Text = h.System.Title, "Pods"
	p.X.Tick.Marker, p.Y.Tick.Marker = ticksEvery(60), ticksEvery(maxPods/2)
	p.Add(r.area(h.podsAt, podColor), r.area(h.runningAt, killedColor), r.area(completed.runningAt, runningColor))
	return p
}

// area samples a count twice a second.
func (r *record) area(count func(time.Duration) int, fill color.Color) *plotter.Line {
	line := &plotter.Line{StepStyle: plotter.PostStep, FillColor: fill}
	last := -1
	for at := time.Duration(0); at < r.End; at += time.Second / 2 {
		if n := count(at); n != last {
			line.XYs, last = append(line.XYs, plotter.XY{X: at.Seconds(), Y: float64(n)}), n
		}
	}
	line.XYs = append(line.XYs, plotter.XY{X: r.End.Seconds()})
	return line
}

func marker(at time.Duration, top float64) *plotter.Line {
	return &plotter.Line{
		XYs:   plotter.XYs{{X: at.Seconds()}, {X: at.Seconds(), Y: top}},
		Color: color.Black, Width: 1, Dashes: []vg.Length{3, 3},
	}
}

func ticksEvery(step float64) plot.TickerFunc {
	return func(_, end float64) (ticks []plot.Tick) {
		for at := 0.0; at <= end; at += step {
			ticks = append(ticks, plot.Tick{Value: at, Label: fmt.Sprint(at)})
		}
		return ticks
	}
}
