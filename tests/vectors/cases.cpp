#include "tests/vectors/cases.hpp"

#include "tests/vectors/suites.hpp"
#include "tests/vectors/timeline.hpp"
#include "tests/vectors/words.hpp"

#include <istream>

namespace understudy::test::vectors {
namespace {

using columns = std::vector<std::string>;
const columns of_timelines{"id", "type", "steps", "expect", "ours", "source"};
const columns of_suites{"suite", "case", "input", "expected", "checked", "source"};

recorded_case case_of(bool is_timeline, const columns& cells) {
  if (is_timeline) {
    const timeline told{cells[1], cells[2], wanted_in(cells[3], cells[4])};
    if (!has_type(told.type)) return {cells[0], cells[1], nullptr};
    return {cells[0], cells[1], [told] { return run_timeline(told); }};
  }
  const auto run = find_suite(cells[0], cells[2]);
  if (run == nullptr) return {cells[1], cells[0], nullptr};
  return {cells[1], cells[0],
          [run, input = cells[2], expected = cells[3]] { return run_suite(run, input, expected); }};
}

}  // namespace

understudy::result<std::vector<recorded_case>> read_cases(std::istream& in,
                                                          const std::string& name) {
  std::vector<recorded_case> all;
  columns names;
  std::size_t number = 0;
  for (std::string line; std::getline(in, line);) {
    ++number;
    if (!line.empty() && line.back() == '\r') line.pop_back();
    if (line.empty() || line[0] == '#') continue;
    const auto cells = parted(line, "\t");
    const auto place = name + ":" + std::to_string(number);
    if (names.empty()) {
      names = cells;
      if (names != of_timelines && names != of_suites)
        return understudy::failure{
            understudy::errc::invalid_input,
            place +
                ": the columns must be id, type, steps, expect, ours, source, or "
                "suite, case, input, expected, checked, source, parted by tabs"};
    } else if (cells.size() != names.size()) {
      all.push_back({place, "malformed", [count = cells.size()] {
                       return "a line has 6 columns, parted by tabs; this one has " +
                              std::to_string(count);
                     }});
    } else {
      all.push_back(case_of(names == of_timelines, cells));
    }
  }
  if (names.empty())
    return understudy::failure{understudy::errc::invalid_input,
                               name + ": there are no cases in it"};
  return all;
}

}  // namespace understudy::test::vectors
