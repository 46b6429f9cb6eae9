#pragma once
/// A comparison as tables for a terminal.

#include <understudy/lab.hpp>

#include <string>

namespace understudy::compare {

std::string to_text(const comparison& result);

/// What the columns mean, for people.
std::string column_help();

}  // namespace understudy::compare
