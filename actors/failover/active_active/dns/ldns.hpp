#pragma once
/// Includes the ldns library and undefines the macros `bool`, `true` and `false`. The ldns headers
/// define these macros, which break C++ code that is compiled afterwards.

#include <ldns/ldns.h>

#undef bool
#undef true
#undef false
