#pragma once
/// What a handler is shown of a record that several replicas wrote without knowing of each other.
/// Which version replaces which: runtime/crdt/records.hpp.

namespace understudy {

enum class conflict_policy : unsigned char {
  newest,   ///< the newest; the others have no effect
  siblings  ///< all, when it asks for them: record::versions()
};

}  // namespace understudy
