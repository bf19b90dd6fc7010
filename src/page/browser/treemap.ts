/** In percent of the whole map. */
export interface Tile {
  readonly left: number;
  readonly top: number;
  readonly width: number;
  readonly height: number;
}

const sum = (weights: readonly number[]): number => weights.reduce((total, weight) => total + weight, 0);

/**
 * Divides a rectangle into tiles with areas in proportion to the weights, which begin with the largest. Each cut divides the longer side
 * near the middle, which keeps the tiles roughly square.
 * @param aspect the width of the map, divided by its height
 */
export function tilesOf(
  weights: readonly number[],
  aspect: number,
  area: Tile = { left: 0, top: 0, width: 100, height: 100 },
): Tile[] {
  if (weights.length < 2) return weights.map(() => area);
  const total = sum(weights);
  let count = 1;
  while (count < weights.length - 1 && sum(weights.slice(0, count + 1)) <= total / 2) count += 1;
  const share = sum(weights.slice(0, count)) / total;
  const { left, top, width, height } = area;
  const [first, second] =
    width * aspect >= height
      ? [
          { ...area, width: share * width },
          { ...area, left: left + share * width, width: (1 - share) * width },
        ]
      : [
          { ...area, height: share * height },
          { ...area, top: top + share * height, height: (1 - share) * height },
        ];
  return [
    ...tilesOf(weights.slice(0, count), aspect, first),
    ...tilesOf(weights.slice(count), aspect, second),
  ];
}
