#pragma once
/// What `lab compare` runs when its user has nothing of his own: notes, written and read, and a
/// service that keeps nothing.

#include <understudy/lab.hpp>

namespace lab {

understudy::compare::experiment notes_experiment();

}  // namespace lab
