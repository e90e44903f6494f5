// Draws the charts that history.go describes.

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {"count" | "rate" | "seconds"} unit
 * @property {number[]} times in milliseconds since 1970
 * @property {{label: string, color: string, values: (number | null)[]}[]} series
 */

const height = 124;
const minSpan = 60_000;

/** @type {Map<HTMLElement, uPlot>} */
const plots = new Map();
const resizing = new ResizeObserver((entries) => {
  for (const { target } of entries) plots.get(target)?.setSize({ width: target.clientWidth, height });
});

/**
 * Draws or updates the charts of a page, and forgets those that have left it.
 * @param {HTMLElement} page
 */
export function drawCharts(page) {
  for (const [element, plot] of plots) {
    if (element.isConnected) continue;
    resizing.unobserve(element);
    plots.delete(element);
    plot.destroy();
  }
  for (const element of page.querySelectorAll("[data-chart]")) {
    /** @type {Chart} */
    const chart = JSON.parse(element.dataset.chart);
    const data = [chart.times, ...chart.series.map((series) => series.values)];
    if (plots.has(element)) {
      plots.get(element).setData(data);
    } else {
      plots.set(element, new uPlot(optionsOf(chart, element), data, element));
      resizing.observe(element);
    }
  }
}

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
const clock = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });

/** @param {number} seconds */
function formatSeconds(seconds) {
  const [unit, length] = seconds >= 7200 ? ["h", 3600] : seconds >= 300 ? ["m", 60] : ["s", 1];
  return compact.format(seconds / length) + unit;
}

/**
 * @param {Chart} chart
 * @param {HTMLElement} element
 * @returns {uPlot.Options}
 */
function optionsOf(chart, element) {
  const style = getComputedStyle(element);
  const format = chart.unit === "seconds" ? formatSeconds : compact.format;
  const axis = { stroke: () => style.color, font: `11px ${style.fontFamily}`, ticks: { show: false }, gap: 4 };
  return {
    width: element.clientWidth,
    height,
    ms: 1,
    padding: [8, 26, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: "flow" } },
    scales: {
      x: { range: (_, first, last) => [Math.min(first, last - minSpan), last] },
      y: { range: (_, __, most) => [0, Math.max(most * 1.15, 1)] },
    },
    axes: [
      { ...axis, size: 22, space: 80, grid: { show: false }, values: (_, times) => times.map(clock.format) },
      {
        ...axis,
        size: 44,
        space: 26,
        grid: { stroke: "#8883", width: 1 },
        values: (_, values) => values.map((value) => (chart.unit === "count" && value % 1 ? "" : format(value))),
      },
    ],
    series: [
      {},
      ...chart.series.map(({ label, color }, i) => {
        const stroke = style.getPropertyValue(`--line-${color}`);
        return {
          label,
          stroke,
          width: 1.75,
          fill: i === 0 ? stroke + "22" : undefined,
          dash: color === "muted" ? [4, 4] : undefined,
          points: { show: (plot) => plot.data[0].length < 3, size: 5, fill: stroke },
          // Without a cursor, the legend shows the latest value.
          value: (plot, value, series, index) => {
            const shown = index === null ? plot.data[series].at(-1) : value;
            return shown == null ? "–" : format(shown);
          },
        };
      }),
    ],
  };
}
