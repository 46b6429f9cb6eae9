#pragma once
/// Files of recorded cases: facts from the documentation and tests of other systems, each with its
/// right result, to be run on the product's own functions.
///
/// A file has a line for each case, of columns parted by tabs. Its first lines may be comments (#),
/// then come the columns' names, which tell what the cases are:
///   id type steps expect ours source          timelines of leaders, see timeline.hpp
///   suite case input expected checked source  functions and stories of replicas, see suites.hpp
/// Errors: a file with other columns is refused. A line that is malformed is a case that fails.

#include <understudy/error.hpp>

#include <functional>
#include <iosfwd>
#include <string>
#include <vector>

namespace understudy::test::vectors {

struct recorded_case {
  std::string id;
  std::string type;
  /// What went wrong; empty: nothing. Null: what the case is about is not built.
  std::function<std::string()> run;
};

/// `name` is what errors call the file.
understudy::result<std::vector<recorded_case>> read_cases(std::istream& in,
                                                          const std::string& name);

}  // namespace understudy::test::vectors
