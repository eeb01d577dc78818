#pragma once
// Access to the libraries that few commands need. They are loaded on first use, because linking
// them dynamically would slow every start. A release links them statically instead.
#include <stddef.h>

#ifdef BORED_STATIC_LIBRARIES
#define OPEN_LIBRARY(file) ((void *)file)
#define FUNCTION(library, name) ((void)(library), &name)
#else
#include <dlfcn.h>
// A library's handle, or NULL if it is not installed.
#define OPEN_LIBRARY(file) dlopen(file, RTLD_NOW | RTLD_LOCAL)
// A pointer to one of a library's functions, or NULL.
#define FUNCTION(library, name) ((__typeof__(name) *)dlsym(library, #name))
#endif

// Stores a library's function in `pointer`, and says whether it exists.
#define FIND(pointer, library, name) ((pointer = FUNCTION(library, name)) != NULL)
