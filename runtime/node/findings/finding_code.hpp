#pragma once
/// The codes of the findings, in the order of their rank. findings.def lists them.

#include "runtime/node/findings/finding.hpp"

namespace understudy {

enum class finding_code : unsigned char {
#define FINDING(name, ...) name,
#include "runtime/node/findings/findings.def"
#undef FINDING
};

}  // namespace understudy
