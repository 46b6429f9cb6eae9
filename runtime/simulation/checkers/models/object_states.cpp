#include "runtime/simulation/checkers/models/object_states.hpp"

#include "runtime/simulation/checkers/models/kv_states.hpp"
#include "runtime/simulation/checkers/models/register_states.hpp"

namespace understudy::checkers {

std::optional<encoded_operation> encode_interval(const history& hist, std::size_t index,
                                                 std::size_t until) {
  const auto& op = hist[index];
  if (op.invoked_at >= until) return {};

  // An operation that completes after the end of the prefix is still open within the prefix.
  encoded_operation encoded;
  encoded.invoked_at = op.invoked_at;
  encoded.completed_at = op.completed_at < until ? op.completed_at : operation::never;
  encoded.index = index;
  return encoded;
}

std::unique_ptr<object_states> make_object_states(const history& hist,
                                                  const std::vector<std::size_t>& subset,
                                                  object_model model, std::size_t until) {
  if (model == object_model::cas_register)
    return std::make_unique<register_states>(hist, subset, until);
  return std::make_unique<kv_states>(hist, subset, until);
}

}  // namespace understudy::checkers
