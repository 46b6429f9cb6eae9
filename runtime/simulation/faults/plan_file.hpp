#pragma once
/// Reads and writes fault plans as TOML. A plan file is written by hand, or saved by a failed run
/// for replay.
///
///   length = "10s"                   # default: the end of the last fault
///
///   [[fault]]
///   at = "1.25s"                     # from the start of the plan; ns, us, ms, s, min or h
///   lasts = "300ms"
///   kind = "partition"               # see fault_kinds.hpp
///   nodes = ["a", "b"]
///
///   [[fault]]
///   at = "2s"
///   lasts = "500ms"
///   kind = "loss"
///   amount = 0.3
///
///   [[fault]]
///   at = "3s"
///   kind = "crash_actor"
///   actor = "worker"                 # optional, as is `nodes`
///
///   [generate]                       # adds random faults, derived from the run's seed
///   intensity = "rough"              # calm | rough | brutal
///   length = "10s"
///   gap_max = "500ms"                # also gap_min, lasts_min, lasts_max
///   [generate.weights]               # relative frequency of each kind; 0 disables a kind
///   crash = 5
///   clock_jump = 0
///
/// Invariant: read_fault_plan(to_toml(plan)) returns exactly `plan`. An invalid file gives
/// errc::invalid_config and one line with the file, the line number and the key.

#include <understudy/error.hpp>

#include "runtime/simulation/faults/fault_plan.hpp"

#include <string>
#include <string_view>

namespace understudy {

class toml_reader;

/// Reads a plan from the keys `length`, `fault` and `generate` of a table, and ignores the table's
/// other keys. Throws config_error if the plan is invalid.
fault_plan read_plan(const toml_reader& reader);
/// Parses a plan from the TOML document `text`. `name` is the file name to use in error messages.
result<fault_plan> read_fault_plan(std::string_view text, const std::string& name);
/// Loads a plan from the TOML file at the path `file`. Returns an error if the file is unreadable
/// or invalid.
result<fault_plan> load_fault_plan(const std::string& file);
/// Serializes `plan` as a TOML document that read_fault_plan() accepts.
std::string to_toml(const fault_plan& plan);

}  // namespace understudy
