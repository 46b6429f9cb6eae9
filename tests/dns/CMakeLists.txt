understudy_test(dns_test LABEL unit
                SOURCES rotation_test.cpp answers_test.cpp hostile_test.cpp rate_limit_test.cpp
                        sample_zone.cpp
                LINK understudy::runtime ${LDNS_LIBRARY})
understudy_test(health_view_test LABEL unit SOURCES health_view_test.cpp LINK understudy::actors)
