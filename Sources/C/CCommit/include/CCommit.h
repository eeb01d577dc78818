#pragma once

/// Returns the Git commit that this program was built from, or an empty string if it is unknown.
extern const char *_Nonnull bored_commit(void);
