#pragma once
/// A CAF broker that counts its turns on the loop: some of what it tells CAF takes effect only
/// after the present one.

#include <caf/io/broker.hpp>

#include <cstddef>
#include <cstdint>

namespace understudy {

class counted_broker : public caf::io::broker {
 public:
  using broker::broker;

  resume_result resume(caf::execution_unit* unit, std::size_t messages_max) final {
    ++iterations_;
    return broker::resume(unit, messages_max);
  }

 protected:
  std::uint64_t iterations() const { return iterations_; }

 private:
  std::uint64_t iterations_ = 0;
};

}  // namespace understudy
