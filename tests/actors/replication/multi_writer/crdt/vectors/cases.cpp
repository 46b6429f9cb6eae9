#include "tests/actors/replication/multi_writer/crdt/vectors/cases.hpp"

#include "tests/actors/replication/multi_writer/crdt/vectors/suites.hpp"
#include "tests/actors/replication/multi_writer/crdt/vectors/timeline.hpp"
#include "tests/actors/replication/multi_writer/crdt/vectors/words.hpp"

#include <istream>

namespace understudy::test::vectors {
namespace {

using columns = std::vector<std::string>;
const columns timeline_columns{"id", "type", "steps", "expect", "ours", "source"};
const columns suite_columns{"suite", "case", "input", "expected", "checked", "source"};

recorded_case case_of(bool is_timeline, const columns& cells) {
  if (is_timeline) {
    const timeline parsed{cells[1], cells[2], expected_values(cells[3], cells[4])};
    if (!has_type(parsed.type)) return {cells[0], cells[1], nullptr};
    return {cells[0], cells[1], [parsed] { return run_timeline(parsed); }};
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
    const auto cells = split_at(line, "\t");
    const auto place = name + ":" + std::to_string(number);
    if (names.empty()) {
      names = cells;
      if (names != timeline_columns && names != suite_columns)
        return understudy::failure{
            understudy::errc::invalid_input,
            place +
                ": the columns must be id, type, steps, expect, ours, source, or "
                "suite, case, input, expected, checked, source, separated by tabs"};
    } else if (cells.size() != names.size()) {
      all.push_back({place, "malformed", [count = cells.size()] {
                       return "a line has 6 columns, separated by tabs; this one has " +
                              std::to_string(count);
                     }});
    } else {
      all.push_back(case_of(names == timeline_columns, cells));
    }
  }
  if (names.empty())
    return understudy::failure{understudy::errc::invalid_input,
                               name + ": there are no cases in it"};
  return all;
}

}  // namespace understudy::test::vectors
