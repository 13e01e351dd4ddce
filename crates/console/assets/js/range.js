// The time range of charts. A node keeps an hour of samples, but a new one has only minutes of them.

/**
 * Drops the time before the first sample from a response of `series`. All its series keep one common range, so that the
 * charts of a page stay aligned, and at least two points, so that the range is not empty.
 * @template {{of: string, name: string, values: (number | null)[]}} Series
 * @param {{from: number, to: number, series: Series[]}} response the values are evenly spaced from `from` to `to`
 * @returns {{from: number, to: number, series: Series[]}}
 */
export function fitRange(response) {
  const { from, to, series } = response;
  const starts = series.map((s) => s.values.findIndex((v) => v !== null)).filter((at) => at >= 0);
  if (starts.length === 0) return response;
  const steps = series[0].values.length - 1;
  const first = Math.min(...starts, steps - 1);
  if (first <= 0) return response;
  return {
    from: from + ((to - from) * first) / steps,
    to,
    series: series.map((s) => ({ ...s, values: s.values.slice(first) })),
  };
}
