#pragma once
/// An experiment's nodes, clients and faults from a TOML file:
///
///   [compare]
///   nodes = 5                       # "a", "b", ...
///   clients = 20
///   interval = "10ms"               # between two requests of a client
///   within = "100ms"                # an answer in time takes no longer
///   patience = "1s"                 # after which a client gives a request up
///   silence = "250ms"               # of a node, after which its clients ask the next one
///   only = ["quorum", "async"]      # combinations, by a part of their names; else all
///   seeds = 3                       # runs of each
///
///   [[ask]]                         # what clients ask (workload_file.hpp); else the program's own
///   request = "Note"
///   body = '{"name":"note-{1..200}"}'
///
///   [racks]                         # names for several nodes, for the faults below
///   cellar = ["a", "b"]
///
///   [[fault]]                       # and length, [generate]: a fault plan (plan_file.hpp)
///   at = "2s"
///   lasts = "4s"
///   kind = "crash"
///   nodes = ["cellar"]
///
/// What the file does not say stays as it is in the experiment. Errors: one line naming file, line
/// and key.

#include <understudy/error.hpp>
#include <understudy/lab.hpp>

#include <string>

namespace understudy::compare {

result<experiment> load_experiment(const std::string& file, const experiment& fallback);

}  // namespace understudy::compare
