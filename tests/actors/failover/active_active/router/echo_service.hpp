#pragma once
/// A stateless service for router tests. The service replies with the name of the executing node
/// and counts the executions of each request.

#include <understudy/service.hpp>

#include <map>
#include <memory>
#include <string>

#include "tests/actors/failover/active_active/router/echo.capnp.h"

namespace understudy::test {

using executions = std::map<std::uint64_t, int>;  ///< Execution counts by request number.

inline service echo_service(const std::string& node, const std::shared_ptr<executions>& count) {
  service s{"echo"};
  const auto answer = [node, count](std::uint64_t number, Echoed::Builder reply) {
    if (count) ++(*count)[number];
    reply.setNumber(number);
    reply.setNode(node);
  };
  s.on<Echo, Echoed>([answer](Echo::Reader echo, Echoed::Builder reply) {
     answer(echo.getNumber(), reply);
   }).idempotent();
  s.on<Charge, Echoed>([answer](Charge::Reader charge, Echoed::Builder reply) {
    answer(charge.getNumber(), reply);
  });
  s.on<Refuse, Echoed>(
      [](Refuse::Reader, Echoed::Builder) { throw rejected{"refused on purpose"}; });
  // A failing periodic task must only produce a log line, and must not affect requests.
  s.every(std::chrono::milliseconds{50},
          [](records<Echo>&) { throw std::runtime_error{"fails on purpose"}; });
  return s;
}

}  // namespace understudy::test
