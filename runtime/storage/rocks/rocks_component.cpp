#include "runtime/storage/rocks/rocks_component.hpp"

namespace understudy {

extern "C" const rocks_component understudy_rocks_component{.make_engine = rocks_engine};

}  // namespace understudy
