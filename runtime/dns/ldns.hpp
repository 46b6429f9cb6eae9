#pragma once
/// ldns, without the macro that its headers make of `bool`: what is compiled after them would
/// break.

#include <ldns/ldns.h>

#undef bool
#undef true
#undef false
