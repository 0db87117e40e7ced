FROM localhost/probe:1 AS chosen
ARG GREETING
ENV GREETING=$GREETING
COPY --chown=1234:1234 page.txt /srv/
USER app

FROM chosen
ENV GREETING=wrong
