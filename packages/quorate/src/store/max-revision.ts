/** The highest revision that a bump may reach. It leaves half of the safe integers for later writes. */
export const MAX_BUMPED_REVISION = 2 ** 52;
