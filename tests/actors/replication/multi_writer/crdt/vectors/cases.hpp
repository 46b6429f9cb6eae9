#pragma once
/// Reads files of test vectors. Each test vector is a scenario from the documentation or tests of
/// another system, with the expected result. The scenarios run against Understudy's CRDT code.
///
/// A file has one case per line, with tab-separated columns. Lines that start with # are comments.
/// The first other line names the columns and thereby selects the kind of case:
///   id type steps expect ours source          multi-leader timelines, see timeline.hpp
///   suite case input expected checked source  version vector and replica cases, see suites.hpp
///
/// A file with other columns is rejected. A malformed line becomes a failing case.

#include <understudy/error.hpp>

#include <functional>
#include <iosfwd>
#include <string>
#include <vector>

namespace understudy::test::vectors {

struct recorded_case {
  std::string id;
  std::string type;
  /// Runs the case and returns a failure message, which is empty on success. Null if the feature
  /// that the case needs is not implemented.
  std::function<std::string()> run;
};

/// Parses all cases from `in`. `name` is the file name for error messages.
understudy::result<std::vector<recorded_case>> read_cases(std::istream& in,
                                                          const std::string& name);

}  // namespace understudy::test::vectors
