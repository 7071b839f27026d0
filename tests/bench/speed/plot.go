package main

import (
	"bytes"
	"fmt"
	"html"
	"math"
	"strings"
)

// The plot's area, in pixels. The legend is on its right.
const plotLeft, plotRight, plotTop, plotBottom = 70, 490, 20, 270

// strokes are the colours and dashes of the curves. The dashes tell them apart without colour.
var strokes = [][2]string{{"#0b62c4", "none"}, {"#0a8754", "8 4"}, {"#7a3fb0", "2 4"}, {"#c2410c", "10 4 2 4"}, {"#555", "4 4"}}

// plot draws the median goodput of each curve against the offered load, as SVG.
func plot(curves []*curve) []byte {
	top := 1.0
	for _, c := range curves {
		for i := range factors {
			if len(c.points[i]) > 0 {
				top = max(top, math.Ceil(median(c.goodputs(i))*4)/4)
			}
		}
	}
	x := func(factor float64) float64 {
		return plotLeft + (plotRight-plotLeft)*math.Log(factor/factors[0])/math.Log(factors[len(factors)-1]/factors[0])
	}
	y := func(share float64) float64 { return plotBottom - (plotBottom-plotTop)*share/top }

	var b bytes.Buffer
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" width="740" height="320" viewBox="0 0 740 320" role="img" font-family="sans-serif" font-size="13" fill="#222">`)
	line(`<title>Goodput against offered load</title>`)
	line(`<rect width="740" height="320" fill="#fff"/>`)
	for share := 0.0; share <= top; share += 0.25 {
		line(`<path d="M%d %.0fH%d" stroke="#ddd"/><text x="%d" y="%.0f" text-anchor="end">%g</text>`, plotLeft, y(share), plotRight, plotLeft-8, y(share)+4, share)
	}
	for _, factor := range factors {
		line(`<text x="%.0f" y="%d" text-anchor="middle">%g x</text>`, x(factor), plotBottom+18, factor)
	}
	line(`<text x="%d" y="%d" text-anchor="middle">offered load, as a multiple of the capacity</text>`, (plotLeft+plotRight)/2, plotBottom+40)
	line(`<text transform="translate(20 %d) rotate(-90)" text-anchor="middle">granted in time, as a share of the capacity</text>`, (plotTop+plotBottom)/2)
	for n, c := range curves {
		stroke, points := strokes[n%len(strokes)], ""
		for i, factor := range factors {
			if len(c.points[i]) == 0 {
				continue
			}
			at := y(median(c.goodputs(i)))
			points += fmt.Sprintf(" %.0f,%.0f", x(factor), at)
			line(`<circle cx="%.0f" cy="%.0f" r="3" fill="%s"/>`, x(factor), at, stroke[0])
		}
		style, legend := fmt.Sprintf(`fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"`, stroke[0], stroke[1]), plotTop+10+22*n
		line(`<polyline points="%s" %s/>`, strings.TrimSpace(points), style)
		line(`<path d="M%d %dh36" %s/><text x="%d" y="%d">%s</text>`, plotRight+20, legend, style, plotRight+64, legend+4, html.EscapeString(c.name))
	}
	line(`</svg>`)
	return b.Bytes()
}
