#pragma once
/// Consistency checkers for the histories that clients have recorded, in the style of Jepsen.
///
/// A `checkers::history` holds the invocation and the completion of each operation. The checkers
/// verify linearizability, session guarantees, the survival of acknowledged writes and the
/// convergence of replicas. The checkers use no actors and also accept histories of other systems.
///
/// docs/write/testing.md has examples. Link with `understudy::checkers`.

#include "runtime/simulation/checkers/history/history.hpp"        // IWYU pragma: export
#include "runtime/simulation/checkers/history/history_file.hpp"   // IWYU pragma: export
#include "runtime/simulation/checkers/history/history_value.hpp"  // IWYU pragma: export
#include "runtime/simulation/checkers/linearizability.hpp"        // IWYU pragma: export
#include "runtime/simulation/checkers/models/object_model.hpp"    // IWYU pragma: export
#include "runtime/simulation/checkers/reconciliation.hpp"         // IWYU pragma: export
#include "runtime/simulation/checkers/search/search_result.hpp"   // IWYU pragma: export
#include "runtime/simulation/checkers/sessions.hpp"               // IWYU pragma: export
