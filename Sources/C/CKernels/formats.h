#pragma once
// The weight formats' sizes and table, as the C kernels see them.
#include "kernels.h"

#define TABLE __attribute__((unused)) static const
#define TABLE_POINTER const
#include "panels.h"

/// Inputs per group and per quad, quads per group, and the most groups in any format's block.
enum { GROUP = BORED_GROUP, QUAD = 4, QUADS = GROUP / QUAD, MOST_GROUPS_PER_BLOCK = 8 };
